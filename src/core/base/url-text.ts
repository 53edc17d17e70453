/** Masks the user and password of a URL, even a malformed one, so that errors and logs may show it. */
export function withoutCredentials(url: string): string {
  return url.replace(/([?&]password=).*/s, '$1***').replace(/\/\/.*@/s, '//***@')
}

/** Names a server by its URL without login and query, which may hold a password. If unsure, returns the scheme. */
export function placeName(url = 'store'): string {
  if (url.startsWith('file:')) return url
  return /\?.*@/s.test(url) ? url.replace(/\/\/.*/s, '') : url.replace(/\/\/.*@/s, '//').replace(/\?.*/s, '')
}
