/**
 * Adds the two methods of a web stream that Fastify uses. It would otherwise send the iterable as the JSON `{}`.
 * The body stays the same object, and reads nothing ahead.
 */
export function makeSendable(body: AsyncIterable<Uint8Array>): void {
  if ('pipe' in body || 'getReader' in body) return
  Object.defineProperties(body, {
    getReader: { value: () => webStreamOf(body).getReader() },
    cancel: { value: () => webStreamOf(body).cancel() },
  })
}

function webStreamOf(body: AsyncIterable<Uint8Array>): ReadableStream<unknown> {
  // Node.js has `from`, but the DOM's types lack it.
  return Reflect.get(ReadableStream, 'from').call(ReadableStream, body)
}
