import { refusal } from './errors.ts'

type Upload = AsyncIterable<unknown> & { readonly truncated: unknown }

/** Makes a truncated upload fail. At its size limit, busboy ends the stream normally, and only sets `truncated`. */
export function unlessTruncated<Data>(data: Data): Data {
  if (!isUpload(data)) return data
  const iterate = (): AsyncIterator<unknown> => {
    const chunks = data[Symbol.asyncIterator]()
    return {
      return: chunks.return?.bind(chunks),
      async next() {
        const next = await chunks.next()
        if (next.done !== true || data.truncated !== true) return next
        throw refusal(
          'too-large',
          'the multipart parser cut the upload short, so it was not stored; to accept it, raise limits.fileSize',
        )
      },
    }
  }
  return { [Symbol.asyncIterator]: iterate } as Data
}

function isUpload(data: unknown): data is Upload {
  return typeof data === 'object' && data !== null && 'truncated' in data && Symbol.asyncIterator in data
}
