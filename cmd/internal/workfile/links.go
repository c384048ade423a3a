package workfile

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/heddle-io/heddle/internal/campaign/email"
)

var (
	// linkInHTML matches the tag and the address of an image or a link.
	linkInHTML = regexp.MustCompile(`(?i)<(img|a)\s(?:[^<>]*?\s)?(?:src|href)\s*=\s*["']?\s*([^"'\s<>]+)`)
	// reachable matches an address that means the same on the reader's computer. One letter before the colon is a drive.
	reachable = regexp.MustCompile(`^([A-Za-z][A-Za-z0-9+.-]+:|//|#)`)
)

// warnOfDeadLinks warns of images and links in a mail's html that no reader could load.
func (r *reader) warnOfDeadLinks(e *Entry, html *yaml.Node) {
	var letter struct {
		HTML        string
		Attachments []email.Attachment
	}
	if html == nil || json.Unmarshal(e.rawArgs, &letter) != nil {
		return
	}
	hasCID := func(cid string) bool {
		return slices.ContainsFunc(letter.Attachments, func(a email.Attachment) bool { return a.CID == cid || strings.Contains(a.CID, "${") })
	}
	hasBase := strings.Contains(strings.ToLower(letter.HTML), "<base ")
	seen := map[string]bool{}
	for _, found := range linkInHTML.FindAllStringSubmatch(letter.HTML, -1) {
		isImage, link := strings.EqualFold(found[1], "img"), found[2]
		cid, isCID := strings.CutPrefix(link, "cid:")
		switch {
		case seen[link], strings.HasPrefix(link, "${"):
		case isCID && !hasCID(cid) && !strings.Contains(cid, "${"):
			r.warn(html, "html: no attachment has the cid %q, so that image is missing; add {cid: %s, base64: !file FILE} to attachments", cid, cid)
		case !strings.HasPrefix(link, "file:") && (reachable.MatchString(link) || hasBase):
		case isImage:
			r.warn(html, `html: recipients cannot load the image %q; use its https URL, or src="cid:logo" with {cid: logo, base64: !file FILE} in attachments`, link)
		default:
			r.warn(html, "html: recipients cannot follow the link %q; use an absolute URL that starts with https://", link)
		}
		seen[link] = true
	}
	for _, a := range letter.Attachments {
		if a.CID != "" && !strings.Contains(letter.HTML, "cid:"+a.CID) && !strings.Contains(letter.HTML, "cid:${") && !strings.Contains(a.CID, "${") {
			r.warn(html, `html: no image uses the attachment with the cid %q; add <img src="cid:%s">, or remove its cid`, a.CID, a.CID)
		}
	}
}
