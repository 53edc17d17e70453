/** The runtime's own `fetch`, for parts that are given one. */
export function webFetch(url: string, init: RequestInit): Promise<Response> {
  return fetch(url, init)
}
