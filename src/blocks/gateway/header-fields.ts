import type { HttpHeaders } from '../../core/contracts/http.ts'

/** The value of the first cookie of this name. */
export function cookieNamed({ cookie }: HttpHeaders, name: string): string | undefined {
  if (cookie === undefined) return undefined
  const text = typeof cookie === 'string' ? cookie : cookie.join('; ')
  for (const pair of text.split(';')) {
    const equals = pair.indexOf('=')
    if (equals > 0 && pair.slice(0, equals).trim() === name) return pair.slice(equals + 1).trim()
  }
  return undefined
}

/** A header's value. Repeated fields are joined by commas. */
export function fieldText(headers: HttpHeaders, name: string): string | undefined {
  const value = headers[name]
  return typeof value === 'string' ? value : value?.join(', ')
}
