/** By lower-case name. `true`: the directive has no value. */
export type CacheDirectives = Readonly<Record<string, string | true | undefined>>

/** A name, then perhaps `=` and a quoted or a plain value. Quoted text is taken whole, so directives in it do not count. */
const directive = /([^\s,=";]+)(?:=(?:"((?:[^"\\]|\\.)*)"|([^\s,"]*)))?|"(?:[^"\\]|\\.)*"/g

/** The fields of a `Cache-Control`. Of a directive that comes twice, the first counts (RFC 9111, 4.2.1). */
export function parseCacheControl(text = ''): CacheDirectives {
  const directives: Record<string, string | true> = Object.create(null)
  for (const [, name, quoted, plain] of text.matchAll(directive)) {
    if (name !== undefined) directives[name.toLowerCase()] ??= quoted ?? plain ?? true
  }
  return directives
}

/** Of a directive such as `max-age`; 0 where its value is no whole number, so that a mistake never makes a response live longer. */
export function secondsOf(value: string | true | undefined): number | undefined {
  if (value === undefined) return undefined
  return typeof value === 'string' && /^\d+$/.test(value) ? Math.min(Number(value), 2 ** 31) : 0
}
