import type { Random } from '../../core/contracts/world.ts'

const batchesPerId = 128

/**
 * The id under which the server recognises a client's retried batch. Each batch rewrites the id's row, and a long
 * snapshot keeps every version of that row. So the client takes a new id from time to time.
 */
export class ClientSession {
  id: string
  /** The previous id, if its row can be deleted because none of its batches is still in flight. */
  retired: string | null = null
  readonly #random: Random
  #sent = 0
  #answered = 0

  constructor(random: Random) {
    this.#random = random
    this.id = uuidOf(random.bytes(16))
  }

  sending(): void {
    this.#sent++
  }

  /** Records an answer. The server now rejects or recognises all earlier batches, so the id can safely change. */
  answered(): void {
    this.retired = null
    if (++this.#answered < batchesPerId) return
    if (this.#sent === this.#answered) this.retired = this.id
    this.id = uuidOf(this.#random.bytes(16))
    this.#sent = this.#answered = 0
  }
}

export function uuidOf(bytes: Uint8Array): string {
  const hex = Buffer.from(bytes).toString('hex')
  return hex.replace(/^(.{8})(.{4})(.{4})(.{4})(.{12})$/, '$1-$2-$3-$4-$5')
}
