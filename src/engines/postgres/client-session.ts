import type { Random } from '../../core/contracts/world.ts'

const batchesPerId = 128

/**
 * The id under which the server recognises a client's repeated batch. Each batch rewrites that row, and a long snapshot
 * keeps all its versions. So the client takes a new id from time to time.
 */
export class ClientSession {
  id: string
  /** The previous id, if its row can be deleted: no copy of its batches is still on the way. */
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

  /** The server now refuses or recognises every batch that was sent, so none can overtake those of the next id. */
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
