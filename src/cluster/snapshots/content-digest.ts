import { createHash } from 'node:crypto'

export type Chunks = Iterable<Uint8Array> | AsyncIterable<Uint8Array>

/** The SHA-256 of a snapshot's content, which does not depend on how it is split into chunks. */
export class ContentDigest {
  readonly #hash = createHash('sha256')

  static async of(chunks: Chunks): Promise<Uint8Array> {
    const digest = new ContentDigest()
    for await (const chunk of chunks) digest.#hash.update(chunk)
    return digest.finish()
  }

  /** Passes the chunks through, and hashes each on the way. */
  async *through(chunks: Chunks): AsyncIterable<Uint8Array> {
    for await (const chunk of chunks) {
      this.#hash.update(chunk)
      yield chunk
    }
  }

  finish(): Uint8Array {
    return this.#hash.digest()
  }
}
