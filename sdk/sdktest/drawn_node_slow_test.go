//go:build slow

package sdktest
