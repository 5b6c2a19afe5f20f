package startup

import (
	"regexp"
	"strings"
)

var (
	// In urlWithLogin, the login ends at the last @, because a password may contain an @ or a / that nobody has encoded.
	urlWithLogin = regexp.MustCompile(`://\S*@[^\s"]*`)
	// secretParameter matches to the end of the word, because a password may contain an & too.
	secretParameter = regexp.MustCompile(`(?i)(password=|[?&][\w.-]*(?:pass|pwd|secret|token|key|sig|auth)[\w.-]*=)[^\s"]+`)
	// pemText matches from the first PEM block to the last, or PEM in base64, as a Kubernetes Secret has it.
	pemText = regexp.MustCompile(`(?s)-----BEGIN (.*-----END [A-Z ]+-----|.*)|LS0tLS1CRUdJTi[\w+/=]*`)
)

// HidePasswords replaces the secrets in a message that it can recognize: the login of a URL, a parameter such as
// ?token=, and a key in place of its file. Many errors repeat an argument, and a mistake can put these into any argument.
// It hides the user too, because redis-cli's redis://PASSWORD@host has the password there.
func HidePasswords(message string) string {
	message = pemText.ReplaceAllString(message, "xxxxx")

	message = urlWithLogin.ReplaceAllStringFunc(message, func(url string) string {
		// An @ after a parameter may be part of its value, or end a password that looks like a parameter.
		at := strings.LastIndex(url, "@")
		if secretParameter.MatchString(url[:at+1]) {
			return "://xxxxx"
		}
		return "://xxxxx" + url[at:]
	})
	return secretParameter.ReplaceAllString(message, "${1}xxxxx")
}
