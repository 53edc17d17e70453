// The two store keys of a chat: its latest turn, and its last Stop.
// A Stop can overtake the POST that it is meant for. So a Stop writes its note and then reads the latest turn, while
// a POST writes the latest turn and then reads the note. At least one of them sees the other.
import type { UIMessage } from 'ai'
import type { Althing } from '../../blocks/althing.ts'
import { chatsPrefix } from '../../blocks/bus/bus-keys.ts'
import { digestOf } from '../../core/block/digest.ts'
import { putJson, readKeys, recordIn } from '../../core/block/key-operations.ts'
import { keySegment } from '../../core/block/names.ts'
import type { Sent } from './chat-request.ts'
import { continuedBy } from './ui-message.ts'

interface LatestTurn {
  readonly id: string
  /** The digest of the turn's request. */
  readonly request: string
  /** True if the turn adds to the assistant's last message, as after an approval. */
  readonly continues: boolean
  /** The id of the request's last message. */
  readonly message: string | undefined
}

interface StopNote {
  /** The id of the latest turn at the time. The Stop applies to the turn that follows it. */
  readonly after: string | undefined
  readonly atMs: number
  /** The id of the page's last message, if the Stop has named it. */
  readonly message: string | undefined
}

/** A POST, with its chat's store `key` and `previous` turn. The `digest` covers its body and idempotency key. */
export interface Post {
  readonly key: string
  readonly sent: Sent
  readonly previous: LatestTurn | undefined
  readonly arrivedMs: number
  readonly digest: string
}

/** How long a Stop waits for the POST that it names. An approval is fast, and a user may give it after a Stop. */
const stopWaitMs = { question: 30_000, continuation: 2_000 }
const minKeepMs = 86_400_000

export const shortDigest = (value: unknown): string => digestOf(value).slice(0, 32)

/** Whether the POST is the same request as the one that started the previous turn. */
export function repeatsPrevious(post: Post): post is Post & { readonly previous: LatestTurn } {
  return post.previous?.request === post.digest
}

export class ChatState {
  readonly #althing: Althing
  readonly #prefix: string
  readonly #ttlMs: number

  constructor(althing: Althing, name: string, keepTurnsMs: number) {
    this.#althing = althing
    this.#prefix = `${chatsPrefix}${keySegment('name', name)}/`
    this.#ttlMs = Math.max(2 * keepTurnsMs, minKeepMs)
  }

  keyOf(user: string, chatId: string): string {
    return this.#prefix + shortDigest([user, chatId])
  }

  latest(key: string): Promise<LatestTurn | undefined> {
    return this.#read(key)
  }

  setLatest(id: string, { key, digest, sent: { messages } }: Post): Promise<void> {
    const continues = continuedBy(messages) !== undefined
    return this.#put(key, { id, request: digest, continues, message: messages.at(-1)?.id })
  }

  noteStop(key: string, latest: LatestTurn | undefined, message: string | undefined): Promise<void> {
    return this.#put(`${key}/stop`, { after: latest?.id, atMs: this.#althing.world.clock.wallMs(), message })
  }

  /** Whether a Stop for this POST has already arrived. */
  async wasStoppedEarly({ key, previous, sent, arrivedMs }: Post): Promise<boolean> {
    const stop = await this.#read<StopNote>(`${key}/stop`)
    const last = sent.messages.at(-1) as UIMessage
    if (stop === undefined || stop.after !== previous?.id) return false
    if (stop.message !== undefined && stop.message !== last.id) return false
    // A Stop that names a new message also covers a POST that arrives later. Regenerate resends an old one, so not
    // that.
    const awaitsPost = stop.message !== undefined && stop.message !== previous?.message
    const waitMs = awaitsPost ? stopWaitMs[last.role === 'assistant' ? 'continuation' : 'question'] : 0
    return arrivedMs < stop.atMs + waitMs
  }

  async #read<Value>(key: string): Promise<Value | undefined> {
    const [stored] = await readKeys(this.#althing.raw, [key])
    return stored && recordIn<Value>(stored)
  }

  async #put(key: string, value: LatestTurn | StopNote): Promise<void> {
    const { raw } = this.#althing
    const { lease } = await raw.grantLease({ ttlMs: this.#ttlMs })
    await raw.txn({ then: [putJson(key, value, lease)] })
  }
}
