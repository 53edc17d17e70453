/** The directives of a `Cache-Control` header, by lower-case name. `true` means that a directive has no value. */
export type CacheDirectives = Readonly<Record<string, string | true | undefined>>

/** A name, optionally with `=` and a quoted or plain value. Quoted text is skipped whole, with any directives in it. */
const directive = /([^\s,=";]+)(?:=(?:"((?:[^"\\]|\\.)*)"|([^\s,"]*)))?|"(?:[^"\\]|\\.)*"/g

/** If a directive appears twice, the first counts (RFC 9111, 4.2.1). */
export function parseCacheControl(text = ''): CacheDirectives {
  const directives: Record<string, string | true> = Object.create(null)
  for (const [, name, quoted, plain] of text.matchAll(directive)) {
    if (name !== undefined) directives[name.toLowerCase()] ??= quoted ?? plain ?? true
  }
  return directives
}

/** Parses a value such as that of `max-age`. An invalid one gives 0, so that it never prolongs a response's life. */
export function secondsOf(value: string | true | undefined): number | undefined {
  if (value === undefined) return undefined
  return typeof value === 'string' && /^\d+$/.test(value) ? Math.min(Number(value), 2 ** 31) : 0
}
