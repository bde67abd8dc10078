// Package terminal writes texts that others chose, such as names and labels, for people at a terminal: as words of commands that can be
// pasted, and in sentences.
package terminal

import (
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"
)

// Shell is a part of a command that is written for a shell already, such as "$CLUSTER" with its quotes.
type Shell string

// plain matches words that mean the same with and without quotes. In zsh, "=" at the beginning does not.
var plain = regexp.MustCompile(`^[\w@%+:,./-][\w@%+=:,./-]*$`)

// Word quotes a text so that a shell reads it as one word. If it could control the terminal, it has the form $'…' of bash, zsh and ksh.
func Word(text string) Shell {
	if plain.MatchString(text) {
		return Shell(text)
	}
	if escape(text, octal) == text {
		return Shell("'" + strings.ReplaceAll(text, "'", `'\''`) + "'")
	}
	// Interactive shells would replace "!" by an earlier command.
	return Shell("$'" + escape(strings.NewReplacer(`\`, `\\`, "'", `\'`, "!", `\041`).Replace(text), octal) + "'")
}

// Command joins words to a command line.
func Command(words ...string) string {
	quoted := make([]string, len(words))
	for n, word := range words {
		quoted[n] = string(Word(word))
	}
	return strings.Join(quoted, " ")
}

// Commandf formats a command like fmt.Sprintf. Each argument becomes a word, or a part of one, unless its type is Shell.
func Commandf(format string, args ...any) string {
	words := make([]any, len(args))
	for n, arg := range args {
		words[n] = arg
		if text := reflect.ValueOf(arg); text.Kind() == reflect.String && text.Type() != reflect.TypeFor[Shell]() {
			words[n] = Word(text.String())
		}
	}
	return fmt.Sprintf(format, words...)
}

// Visible makes a line of other people's text safe to print: control characters, line breaks, and characters that are invisible or change the
// direction of the text appear as in Go, such as \x1b and \u202e. So do all but the first of several spaces, which could fill a line of the
// terminal so that the rest looks like another one.
func Visible(text string) string { return strings.ReplaceAll(escape(text, asInGo), "  ", ` \x20`) }

func asInGo(hidden string) string { return strings.Trim(strconv.QuoteToASCII(hidden), `"`) }

// VisibleLines is like Visible for texts whose layout is not other people's.
func VisibleLines(text string) string { return escape(text, layoutOr(asInGo)) }

// JSON is like VisibleLines for JSON, which still means the same.
func JSON(text string) string {
	return escape(text, layoutOr(func(hidden string) (escaped string) {
		for _, unit := range utf16.Encode([]rune(hidden)) {
			escaped += fmt.Sprintf(`\u%04x`, unit)
		}
		return escaped
	}))
}

// layoutOr returns a function that keeps line breaks and tabs, and calls another one for everything else.
func layoutOr(by func(string) string) func(string) string {
	return func(hidden string) string {
		if hidden == "\n" || hidden == "\t" {
			return hidden
		}
		return by(hidden)
	}
}

// escape replaces the characters that a terminal does not show as they are.
func escape(text string, by func(hidden string) string) string {
	var b strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		one := text[:size]
		if !unicode.IsPrint(r) || unicode.In(r, unicode.Other_Default_Ignorable_Code_Point, unicode.Variation_Selector) || r == utf8.RuneError && size == 1 {
			one = by(one)
		}
		b.WriteString(one)
		text = text[size:]
	}
	return b.String()
}

// octal returns the bytes of a text as a shell reads them in $'…'.
func octal(text string) (escaped string) {
	for _, b := range []byte(text) {
		escaped += fmt.Sprintf(`\%03o`, b)
	}
	return escaped
}
