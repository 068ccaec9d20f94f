/**
 * Matches the terminal codes of ECMA-48. The first alternative is a control sequence, such as a colour.
 * The second is a control string, such as a link or a title, which ends at BEL, at ST or at the end of the line.
 * The third is any other escape sequence. The last is a single control character, or a character that changes the text direction.
 */
const codes = /(?:\x1b\[|\x9b)[0-?]*[ -/]*[@-~]?|\x1b[\]PX^_][^\x07\x1b\x9c\n]*|\x1b[ -/]*[0-~]|[\0-\x08\x0b\x0c\x0e-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069]/g

/** withoutCodes strips terminal codes from a text. It keeps the visible text of a link. */
export const withoutCodes = (text: string): string => text.replace(codes, '')
