/** A message that cannot be sent as HTTP/1.1. */
export class UnfitHeadError extends Error {
  override readonly name = 'UnfitHeadError'
  readonly code = 'ERR_INVALID_CHAR'
}

const linesPattern = /^[\t -~\x80-\xff]+\r\n(?:[!#$%&'*+\-.^_`|~\w]+: [\t -~\x80-\xff]*\r\n)*$/

/** Formats a start line and flat headers, without the closing empty line. Throws an {@link UnfitHeadError}. */
export function headText(firstLine: string, fields: readonly string[]): string {
  const text = uncheckedHeadText(firstLine, fields)
  if (!linesPattern.test(text) || !hasLines(text, 1 + fields.length / 2))
    throw new UnfitHeadError('the request target or a header is not valid in HTTP/1.1')
  return text
}

/** Like {@link headText}, for fields that a parser or the gateway's rules have already validated. */
export function uncheckedHeadText(firstLine: string, fields: readonly string[]): string {
  let text = `${firstLine}\r\n`
  for (let i = 0; i < fields.length; i += 2) text += `${fields[i]}: ${fields[i + 1]}\r\n`
  return text
}

/** Detects header injection: an extra line would be a field hidden in another one's value. */
function hasLines(text: string, count: number): boolean {
  let at = -1
  for (let i = 0; i < count; i++) at = text.indexOf('\n', at + 1)
  return at === text.length - 1
}
