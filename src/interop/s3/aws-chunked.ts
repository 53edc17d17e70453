// Decodes S3's `aws-chunked` bodies. Each chunk is `SIZE[;chunk-signature=…]` and its bytes. A chunk of size 0 is
// followed by trailers and an empty line.
import { createHash } from 'node:crypto'
import { S3Error } from './s3-error.ts'
import { splitAt } from './s3-request.ts'
import { sha256Hex, type Signed } from './signature.ts'

const maxLineBytes = 256
const maxTrailerLines = 8
const chunkHead = /^([0-9a-f]{1,12})(?:;chunk-signature=(\w+))?$/i

// Yields the content, and returns the trailers. Bytes come before their chunk's signature is checked, so the reader
// must
// keep nothing unless this ends without an error. Without `checkNext`, no signature is checked.
export async function* awsChunks(
  body: AsyncIterable<Uint8Array>,
  checkNext: Signed<unknown>['checkNext'] | undefined,
): AsyncGenerator<Uint8Array, ReadonlyMap<string, string>> {
  const input = new BodyReader(body[Symbol.asyncIterator]())
  try {
    for (let size = 1; size > 0;) {
      const [, hex, signature = ''] = chunkHead.exec(await input.line()) ?? []
      if (hex === undefined) throw malformed('a chunk must begin with its size')
      size = Number.parseInt(hex, 16)
      const hash = checkNext && createHash('sha256')
      for (let left = size; left > 0;) {
        const bytes = await input.take(left)
        left -= bytes.length
        hash?.update(bytes)
        yield bytes
      }
      if (hash !== undefined) checkNext?.('chunk', hash.digest('hex'), signature)
      if (size > 0 && (await input.line()) !== '') throw malformed('a chunk is longer than its size')
    }
    return await trailersOf(input, checkNext)
  } finally {
    await input.close()
  }
}

/** Reads the trailers. It skips empty lines, because clients differ in where they put them. */
async function trailersOf(
  input: BodyReader,
  checkNext: Signed<unknown>['checkNext'] | undefined,
): Promise<ReadonlyMap<string, string>> {
  const trailers = new Map<string, string>()
  let signature = ''
  for (let lines = 0; await input.hasMore(); lines++) {
    if (lines === maxTrailerLines) throw malformed('there is too much data after the last chunk')
    const [name, value] = splitAt(await input.line(), ':')
    if (name === 'x-amz-trailer-signature') signature = value.trim()
    else if (name !== '') trailers.set(name.toLowerCase(), value.trim())
  }
  if (trailers.size > 0)
    checkNext?.('trailer', sha256Hex([...trailers].map((pair) => `${pair.join(':')}\n`).join('')), signature)
  return trailers
}

function malformed(problem: string): S3Error {
  return new S3Error('IncompleteBody', `the body is not aws-chunked: ${problem}`)
}

class BodyReader {
  readonly #chunks: AsyncIterator<Uint8Array>
  #rest: Uint8Array = new Uint8Array()

  constructor(chunks: AsyncIterator<Uint8Array>) {
    this.#chunks = chunks
  }

  async hasMore(): Promise<boolean> {
    while (this.#rest.length === 0) {
      const next = await this.#chunks.next()
      if (next.done === true) return false
      this.#rest = next.value
    }
    return true
  }

  /** Returns the next bytes: at least one, and at most `maxBytes`. */
  async take(maxBytes: number): Promise<Uint8Array> {
    if (!(await this.hasMore())) throw malformed('it ends too early')
    const bytes = this.#rest.subarray(0, maxBytes)
    this.#rest = this.#rest.subarray(bytes.length)
    return bytes
  }

  async line(): Promise<string> {
    let line = ''
    while (!line.endsWith('\n')) {
      await this.hasMore()
      const newlineAt = this.#rest.indexOf('\n'.charCodeAt(0))
      const bytes = await this.take(newlineAt < 0 ? maxLineBytes : newlineAt + 1)
      if (line.length + bytes.length > maxLineBytes) throw malformed('a line is too long')
      line += Buffer.from(bytes).toString('latin1')
    }
    return line.replace(/\r?\n$/, '')
  }

  async close(): Promise<void> {
    await this.#chunks.return?.()
  }
}
