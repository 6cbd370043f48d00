package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

const unexpectedAnswer = "unexpected-answer"

// Fault is what is wrong with one field of a request or a document.
type Fault struct {
	Field, Code, Detail string
	// Consent is what `allow` lacks.
	Consent string
}

// Problem is a refusal by the API.
type Problem struct {
	Status       int
	Code, Detail string
	OperationID  string
	Errors       []Fault
}

func (p *Problem) Error() string {
	lines := []string{fmt.Sprintf("%s (%s)", p.Detail, p.Code)}
	for _, fault := range p.Errors {
		if !strings.Contains(p.Detail, fault.Detail) {
			lines = append(lines, fault.Field+": "+fault.Detail)
		}
	}
	if p.Status == http.StatusUnauthorized {
		lines = append(lines, "Check the provider's token or token_file.")
	}
	return strings.Join(lines, "\n")
}

// HasCode reports whether err is a refusal with one of the codes.
func HasCode(err error, codes ...string) bool {
	problem, ok := errors.AsType[*Problem](err)
	return ok && slices.Contains(codes, problem.Code)
}

const jsonString = `"(?:[^"\\]|\\.)*"`

// ownText matches the fields in which Holdfast's sentences suggest commands.
var ownText = regexp.MustCompile(`"(?:advice|detail|message|notes|notice|summary|warnings)":(?:` + jsonString + `|\[(?:` + jsonString + `,?)*\])`)

// withInstalledCommand replaces the command of a checkout by that of the package. Users' data stays as it is.
func withInstalledCommand(body []byte) []byte {
	return ownText.ReplaceAllFunc(body, func(field []byte) []byte {
		return []byte(strings.NewReplacer(" ./holdfast ", " holdfast ", `"./holdfast `, `"holdfast `).Replace(string(field)))
	})
}

// problemOf does not quote a body that is not the API's: a proxy's page may repeat the request.
func problemOf(url string, status int, body []byte) *Problem {
	var problem Problem
	if json.Unmarshal(body, &problem) != nil || problem.Code == "" {
		detail := fmt.Sprintf("%s returned HTTP %d, and not in the format of Holdfast's API. Check the provider's url.", url, status)
		problem = Problem{Code: unexpectedAnswer, Detail: detail}
	}
	problem.Status = status
	return &problem
}

// InDoubt is the error for a change that may have been made. It wraps nothing: a repeat may be refused just because the first attempt has worked.
type InDoubt struct{ last error }

func (d *InDoubt) Error() string {
	return d.last.Error() + "\nThe change may have been made. Check with: holdfast audit"
}

type unanswered struct {
	url   string
	cause error
}

func (u *unanswered) Unwrap() error { return u.cause }

func (u *unanswered) Error() string {
	advice := "Check the provider's url, and that Holdfast is running."
	if isUntrusted(u.cause) {
		advice = "For a private certificate authority, set the provider's ca_file."
	}
	return fmt.Sprintf("The API at %s cannot be reached: %v. %s", u.url, u.cause, advice)
}
