/**
 * What ECMA-48 defines for terminals: control sequences, such as colours; strings, such as links and titles, which end with BEL or ST, or else
 * with their line; and other escapes, such as the choice of a character set. Then single characters that control or turn text.
 */
const codes = /(?:\x1b\[|\x9b)[0-?]*[ -/]*[@-~]?|\x1b[\]PX^_][^\x07\x1b\x9c\n]*|\x1b[ -/]*[0-~]|[\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g

/** withoutCodes is a text without what is meant for a terminal. Of a link, its text stays. */
export const withoutCodes = (text: string): string => text.replace(codes, '')
