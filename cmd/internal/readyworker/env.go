package readyworker

import (
	"fmt"
	"slices"
	"strings"
)

// loading are the variables that decide which code a program loads or finds. A star stands
// for any text. Case does not count: Windows and npm ignore it.
var loading = strings.Fields(strings.Join([]string{
	// Where programs and their settings are found.
	"PATH HOME SHELL XDG_*",
	// The loaders and C libraries of Linux, the BSDs, Solaris, AIX and macOS.
	"LD_* _RLD* LDR_* DYLD_* __XPC_* *_LIBRARY_PATH *_PRELOAD LIBPATH SHLIB_PATH GCONV_PATH GETCONF_DIR GLIBC_TUNABLES",
	"LOCPATH NLSPATH MALLOC_TRACE TERMINFO* DEVELOPER_DIR SDKROOT TOOLCHAINS",
	// Windows.
	"PATHEXT COMSPEC SYSTEMROOT SYSTEMDRIVE WINDIR USERPROFILE HOMEDRIVE HOMEPATH APPDATA LOCALAPPDATA PROGRAMDATA PROGRAMFILES*",
	"PSMODULEPATH PSEXECUTIONPOLICYPREFERENCE __COMPAT_LAYER __PSLOCKDOWNPOLICY",
	// Shells.
	"BASH* ENV SHELLOPTS IFS CDPATH FPATH GLOBIGNORE EXECIGNORE PS0 PS1 PS2 PS3 PS4 PROMPT_COMMAND ZDOTDIR NULLCMD READNULLCMD",
	// Interpreters, compilers and their package managers.
	"PYTHON* _PYTHON* __PYVENV_LAUNCHER__ PYENV_* VIRTUAL_ENV CONDA_* PIP_* UV_*",
	"PERL* RUBY* GEM_* BUNDLE_* BUNDLER_* RBENV_* PHPRC PHP_INI_SCAN_DIR COMPOSER* LUA_* TCL_LIBRARY TCLLIBPATH AWKPATH AWKLIBPATH",
	"NODE_OPTIONS NODE_PATH NODE_REPL_* NODE_COMPILE_CACHE NPM_CONFIG_* YARN_* NVM_* BUN_* DENO_* ELECTRON_RUN_AS_NODE",
	"CLASSPATH JAVA_HOME JRE_HOME JAVACMD *JAVA_OPTIONS JAVA_TOOL_OPTIONS *JAVA_OPTS JVM_OPTS MAVEN_* GRADLE_* ANT_OPTS CATALINA_*",
	"DOTNET_* COMPLUS_* COR_* CORECLR_* MONO_* R_HOME R_LIBS* R_PROFILE* R_ENVIRON* JULIA_* ERL_* ELIXIR_ERL_OPTIONS",
	"GOFLAGS GOROOT GOPATH GOENV GOPROXY GOTOOLCHAIN GOCACHEPROG CGO_* CARGO_* RUSTC* RUSTUP_* RUSTFLAGS",
	"CC CXX CPP CFLAGS CXXFLAGS CPPFLAGS LDFLAGS COMPILER_PATH GCC_EXEC_PREFIX MAKEFLAGS GNUMAKEFLAGS MAKEFILES",
	// Tools that run or load what a variable names.
	"GIT_* *PAGER *EDITOR VISUAL BROWSER *ASKPASS* LESS LESSOPEN LESSCLOSE VIMINIT EXINIT *_RSH CVS_SERVER SVN_SSH HGRCPATH RSYNC_CONNECT_PROG",
	"SSH_SK_* TAR_OPTIONS ZIPOPT CURL_HOME WGETRC GNUPGHOME PSQLRC PGSYSCONFDIR MYSQL_HOME LIBMYSQL_* KUBECONFIG DOCKER_CONFIG AWS_CONFIG_FILE",
	"*_PASSWORD_COMMAND BORG_PASSCOMMAND OPENSSL_* KRB5_CONFIG SASL_PATH GTK_* GIO_* *_PLUGIN_PATH MAGICK_*",
}, " "))

// plain are variables that match loading, but are common and only carry data.
var plain = strings.Fields(`PYTHONUNBUFFERED PYTHONUTF8 PYTHONIOENCODING PYTHONHASHSEED PYTHONDONTWRITEBYTECODE
	GIT_AUTHOR_* GIT_COMMITTER_* GIT_BRANCH GIT_COMMIT GIT_REF GIT_SHA GIT_TAG`)

// variables are those that exec jobs may set: names, and beginnings of names with a star. If
// nil, jobs may set all but those of loading.
type variables []string

func (v *variables) allow(text string) error {
	if *v == nil {
		*v = variables{}
	}
	for _, name := range split(text) {
		if strings.ContainsAny(strings.TrimSuffix(name, "*"), "=*;: \t") {
			return fmt.Errorf("%q is not a name such as REGION, or a prefix such as BACKUP_*", name)
		}
		*v = append(*v, name)
	}
	return nil
}

// check refuses a variable that jobs may not set. One of loading needs its whole name on the list.
func (v variables) check(name string) error {
	upper := strings.ToUpper(name)
	switch {
	case slices.Contains(v, name):
		return nil
	case matchesAny(loading, upper) && !matchesAny(plain, upper):
		return fmt.Errorf("env: %s can make a program load or run other code; remove it, or add it to the worker's --allow-env", name)
	case v != nil && !matchesAny(v, name):
		return fmt.Errorf("env: %s is not allowed on this worker; remove it, or add it to the worker's --allow-env", name)
	}
	return nil
}

// matchesAny reports whether a name matches a pattern that may have a star at each end.
func matchesAny(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		text, anyBegin := strings.CutPrefix(pattern, "*")
		text, anyEnd := strings.CutSuffix(text, "*")
		switch {
		case anyBegin && anyEnd:
			return strings.Contains(name, text)
		case anyBegin:
			return strings.HasSuffix(name, text)
		case anyEnd:
			return strings.HasPrefix(name, text)
		}
		return name == text
	})
}
