package placeholder

import (
	"encoding/json"
	"testing"
)

func TestCellsAreEscapedForTheirPlaceInABody(t *testing.T) {
	const value, encoded = `a+b & "c"]]>`, "a%2Bb%20%26%20%22c%22%5D%5D%3E"
	const form, inMarkup = "application/x-www-form-urlencoded", "a+b &amp; &#34;c&#34;]]&gt;"
	for _, c := range []struct {
		contentType, body, want string
		isUnclear               bool
	}{
		{form, "a=${row.a}&b=${row.a}", "a=" + encoded + "&b=" + encoded, false},
		{form, `a=1${row.more|or ""}`, "a=1" + value, true},
		{form, "key=${secret.k}&b=${input.b}", "key=" + value + "&b=" + value, true},
		{form, "key=${secret.k}&at=${run.time}&n=${mails.rows}", "key=" + value + "&at=" + value + "&n=" + value, false},
		{form, "a=${order.json.a}", "a=" + value, true},
		{form, "a=${order.json.a|url}&b=${input.b|raw}", "a=" + encoded + "&b=" + value, false},
		{"application/json", `{"a": "${order.json.a}"}`, `{"a": "` + value + `"}`, true},
		{"application/json", `{"a": ${order.json}}`, `{"a": ` + value + "}", false},
		{form, `payload={"text":"${row.a}"}`, `payload={"text":"` + value + `"}`, true},
		{"application/x-amz-json-1.1", `{"a": "${row.a}"}`, `{"a": "a+b & \"c\"]]>"}`, false},
		{"application/json", `{"a": 1${row.a}}`, `{"a": 1` + value + "}", true},
		{"", `{"n": ${row.n}}`, `{"n": ` + value + "}", false},
		{"text/xml", "<s:Body>${build.stdout}</s:Body>", "<s:Body>" + value + "</s:Body>", true},
		{"text/xml", "${head.body}${rest.body}", value + value, true},
		{"text/xml", `<a>${row.empty|or "<none/>"}</a>`, "<a><none/></a>", false},
		{"text/xml", "<!DOCTYPE a><!-- <b> -->${row.a}", "<!DOCTYPE a><!-- <b> -->" + value, true},
		{"text/xml", "<?xml?><a><b/><c></c>${row.a}</a>", "<?xml?><a><b/><c></c>" + inMarkup + "</a>", false},
		{form + "; charset=utf-8", "a=${row.a|url}", "a=" + encoded, false},
		{form, "a=${row.a|raw}", "a=" + value, false},
		{form, "${row.a}\n", value + "\n", false},
		{form, "a=1&${row.a}", "a=1&" + value, true},
		{"Application/JSON", `{"a\"": "${row.a}"}`, `{"a\"": "a+b & \"c\"]]>"}`, false},
		{"application/vnd.api+json", `{"a": ${row.a}}`, `{"a": ` + value + "}", false},
		{"application/json", "${row.a}", value, false},
		{"text/xml", `<a b="${row.a}">${row.a}</a>`, `<a b="` + inMarkup + `">` + inMarkup + "</a>", false},
		{"text/xml", "<a><![CDATA[${row.a}]]></a>", `<a><![CDATA[a+b & "c"]]]]><![CDATA[>]]></a>`, false},
		{"text/xml", "<a ${row.a}/>", "<a " + value + "/>", true},
		{"text/xml", "<?xml?>${row.a}", "<?xml?>" + value, true},
		{"text/plain", "a=${row.a}", "a=" + value, false},
		{"", "Hello ${row.a}", "Hello " + value, false},
		{"", "a=${row.a}", "a=" + value, true},
		{"", "a=${row.a|url}", "a=" + encoded, false},
		{"${input.type}", `{"a": "${row.a}"}`, `{"a": "` + value + `"}`, true},
	} {
		args, err := ParseArgs("http", JSON(map[string]any{"body": c.body, "headers": map[string]string{"Content-type": c.contentType}}))
		if err != nil {
			t.Fatal(err)
		}
		args.EscapeCells()
		raw, err := args.Fill(func(r *Ref) (any, error) {
			if r.Field == "empty" {
				return "", nil
			}
			return value, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		var got struct{ Body string }
		if err := json.Unmarshal(raw, &got); err != nil || got.Body != c.want {
			t.Errorf("%s as %q: %s, %v; want %s", c.body, c.contentType, got.Body, err, c.want)
		}
		if isUnclear := len(args.Unescaped()) > 0; isUnclear != c.isUnclear {
			t.Errorf("%s as %q: unclear is %v", c.body, c.contentType, isUnclear)
		}
	}
}
