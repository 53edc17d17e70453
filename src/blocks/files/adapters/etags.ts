import { createHash } from 'node:crypto'

/** Passes the chunks through. Afterwards `etag()` returns their MD5 if `isMd5` is set, and else `otherwise`. */
export function tagged(
  chunks: AsyncIterable<Uint8Array>,
  isMd5: boolean | undefined,
  otherwise: string,
): { readonly chunks: AsyncIterable<Uint8Array>; etag(): string } {
  if (isMd5 !== true) return { chunks, etag: () => otherwise }
  const hash = createHash('md5')
  const hashing = async function* (): AsyncGenerator<Uint8Array> {
    for await (const chunk of chunks) {
      hash.update(chunk)
      yield chunk
    }
  }
  return { chunks: hashing(), etag: () => hash.copy().digest('hex') }
}

/** The etag of a multipart blob: in S3's format if every part's etag is an MD5, and else `otherwise`. */
export function joinedEtag(parts: readonly { readonly etag: string }[], otherwise: string): string {
  if (!parts.every(({ etag }) => /^[0-9a-f]{32}$/.test(etag))) return otherwise
  const digests = Buffer.from(parts.map(({ etag }) => etag).join(''), 'hex')
  return `${createHash('md5').update(digests).digest('hex')}-${parts.length}`
}
