/**
 * Adds the two methods of a web stream that Fastify uses. It would otherwise send the iterable as the JSON `{}`.
 * The body stays the same object, and reads nothing ahead.
 */
export function makeSendable(body: AsyncIterable<Uint8Array>): void {
  if ('pipe' in body || 'getReader' in body) return
  Object.defineProperties(body, {
    getReader: { value: () => ReadableStream.from(body).getReader() },
    cancel: { value: () => ReadableStream.from(body).cancel() },
  })
}
