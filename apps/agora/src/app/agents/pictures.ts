import { randomUUID } from 'node:crypto'
import { type Althing, AlthingError, isAlthingError } from '../../althing.ts'
import { limits } from '../limits.ts'

/** How each kind of file begins. SVG is not among them, since it can hold scripts. */
const beginnings = {
  png: /^\x89PNG/,
  jpeg: /^\xff\xd8\xff/,
  gif: /^GIF8[79]a/,
  webp: /^RIFF.{4}WEBP/s,
} as const

const addressForm = /^\/pictures\/[a-z0-9_-]{2,32}\/[0-9a-f-]{36}\.(png|jpeg|gif|webp)$/

/** The pictures of posts, in Althing's files. A picture's path there is its address here, after `/agora`. */
export class Pictures {
  readonly #althing: Althing
  readonly #logError: (error: unknown) => void

  constructor(althing: Althing, logError: (error: unknown) => void) {
    this.#althing = althing
    this.#logError = logError
  }

  /** Resolves with its address, which is never used again. `missing-guarantee` where the engine keeps no blobs. */
  async add(author: string, bytes: Buffer): Promise<string> {
    if (bytes.length > limits.pictureBytesMax)
      throw new AlthingError('too-large', `a picture has at most ${limits.pictureBytesMax} bytes`, {
        outcome: 'none',
      })
    const start = bytes.toString('latin1', 0, 12)
    const [kind] = Object.entries(beginnings).find(([, form]) => form.test(start)) ?? []
    if (kind === undefined)
      throw new AlthingError('invalid-argument', 'picture: only PNG, JPEG, GIF or WebP', { outcome: 'none' })
    const address = `/pictures/${author}/${randomUUID()}.${kind}`
    await this.#althing.files.write(`/agora${address}`, bytes, { parents: true })
    return address
  }

  async read(address: string): Promise<{ readonly bytes: Uint8Array; readonly type: string }> {
    const kind = addressForm.exec(address)?.[1]
    if (kind === undefined)
      throw new AlthingError('not-found', 'there is no such picture', { outcome: 'none' })
    return { bytes: await this.#althing.files.read(`/agora${address}`), type: `image/${kind}` }
  }

  /** Idempotent. */
  async remove(address: string): Promise<void> {
    await this.#althing.files.remove(`/agora${address}`).catch((error: unknown) => {
      if (!isAlthingError(error, 'not-found')) throw error
    })
  }

  /** Never rejects: a picture that stays only takes room. */
  async tryRemove(address: string): Promise<void> {
    await this.remove(address).catch(this.#logError)
  }
}
