// The headers by which a request asks for a version or a part of a file: RFC 9110, sections 13 and 14.

export interface ConditionHeaders {
  readonly 'if-match'?: string
  readonly 'if-none-match'?: string
  readonly 'if-range'?: string
  readonly range?: string
}

/** Returns the first header whose condition fails. `etag` has no quotes, and is absent if the file does not exist. */
export function failedCondition(
  { 'if-match': match, 'if-none-match': noneMatch }: ConditionHeaders,
  etag: string | undefined,
): 'If-Match' | 'If-None-Match' | undefined {
  const listsEtag = (header: string, ...tags: readonly string[]): boolean =>
    etag !== undefined &&
    (header.trim() === '*' || (header.match(/(?:W\/)?"[^"]*"/g) ?? []).some((tag) => tags.includes(tag)))
  if (match !== undefined && !listsEtag(match, `"${etag}"`)) return 'If-Match'
  if (noneMatch !== undefined && listsEtag(noneMatch, `"${etag}"`, `W/"${etag}"`)) return 'If-None-Match'
  return undefined
}

/** Parses `Range`. Returns `undefined` for the whole file, also if the header is malformed or has several ranges. */
export function wantedSpan(
  { range = '', 'if-range': ifRange }: ConditionHeaders,
  { size, etag }: { readonly size: number; readonly etag: string },
): { readonly start: number; readonly end: number } | 'unsatisfiable' | undefined {
  if (ifRange !== undefined && ifRange.trim() !== `"${etag}"`) return undefined
  const [, first = '', last = ''] = /^bytes=(\d*)-(\d*)$/i.exec(range.trim()) ?? []
  if (first === '') {
    if (last === '') return undefined
    if (Number(last) === 0) return 'unsatisfiable'
    // No `Content-Range` can describe the end of an empty file.
    return size === 0 ? undefined : { start: Math.max(0, size - Number(last)), end: size }
  }
  const start = Number(first)
  const end = last === '' ? Number.POSITIVE_INFINITY : Number(last) + 1
  if (last !== '' && Number(last) < start) return undefined
  return start >= size ? 'unsatisfiable' : { start, end: Math.min(end, size) }
}
