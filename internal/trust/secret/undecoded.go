package secret

import "slices"

// A stored vault may be sealed with the bytes of a file, such as a byte order mark, and not with the secret in it.

// undecodedTexts returns the undecoded forms of the secrets clean: the bytes of given, and each of clean
// after a byte order mark, in case the file has been saved again since.
func undecodedTexts(given string, clean []string) []string {
	texts := slices.DeleteFunc(split(given, isQuote), func(one string) bool { return slices.Contains(clean, one) || weakness(one) != "" })
	texts = texts[:min(len(texts), maxSecrets)]
	for _, one := range clean {
		texts = append(texts, "\uFEFF"+one)
	}
	return texts
}

// Undecoded returns the secrets of s with the bytes of their files. They serve only to open a vault.
func (s Set) Undecoded() (undecoded Set) {
	for _, one := range s {
		undecoded = append(undecoded, one.undecoded...)
	}
	return undecoded
}
