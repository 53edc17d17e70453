import { errorText } from '../../core/base/error-text.ts'
import { isAlthingError } from '../../core/contracts/errors.ts'
import type { Timer, World } from '../../core/contracts/world.ts'
import type { GroupMachine } from '../../protocols/machine.ts'
import type { Message, NodeId } from '../../protocols/raft/types.ts'
import type { SnapshotSource } from '../snapshots/streamed-snapshot.ts'

export interface SnapshotOutboxOptions {
  /** Opens the snapshot to send, or resolves with `undefined` if there is none now. */
  open(to: NodeId): Promise<SnapshotSource | undefined>
  readonly machine: GroupMachine
  readonly world: World
  send(message: Message): void
  finished(to: NodeId, index: number, ok: boolean): void
  /** Called if the snapshot on this node's own disk is damaged. */
  fail(cause: unknown): void
}

interface Stream {
  readonly to: NodeId
  readonly transferId: number
  reader: SnapshotSource | undefined
  /** The offset of the next byte to send. */
  offset: number
  /** The follower has all bytes before this offset. */
  acknowledged: number
  /** True while the one loop that reads and sends chunks is running. */
  isSending: boolean
  /** How often the resend timer has fired without a reply. */
  silentRounds: number
  timer: Timer | undefined
  ended: boolean
}

const chunkBytes = 512 * 1024
const windowBytes = 4 * chunkBytes
/** How far a transfer may have to go back after a lost chunk. */
export const rewindBytes = 2 * windowBytes
const resendMs = 1_000
const maxSilentRounds = 10

/**
 * A leader's end of snapshot transfers (Raft paper, section 7). Each follower gets a window of chunks, which is
 * resent from the last acknowledged offset if no reply comes.
 */
export class SnapshotOutbox {
  readonly #options: SnapshotOutboxOptions
  readonly #streams = new Map<NodeId, Stream>()
  #nextTransferId: number

  constructor(options: SnapshotOutboxOptions) {
    this.#options = options
    // Start at random, so that a restarted leader never continues one of its old transfers.
    this.#nextTransferId = options.world.random.integer(1, 2 ** 40)
  }

  start(to: NodeId): void {
    if (this.#streams.has(to)) return
    const stream: Stream = {
      to,
      transferId: this.#nextTransferId++,
      reader: undefined,
      offset: 0,
      acknowledged: 0,
      isSending: false,
      silentRounds: 0,
      timer: undefined,
      ended: false,
    }
    this.#streams.set(to, stream)
    this.#open(stream).catch((cause: unknown) => this.#handleError(stream, cause))
  }

  progress(message: Extract<Message, { type: 'installSnapshotReply' }>): void {
    const stream = this.#streams.get(message.from)
    if (stream?.reader === undefined || stream.transferId !== message.transferId) return
    if (message.installed) {
      this.#end(stream, true)
      return
    }
    if (message.offset > stream.reader.size) return
    // Even a reply without progress shows that the follower is alive, and may just be busy.
    if (message.offset >= stream.acknowledged) stream.silentRounds = 0
    else stream.offset = message.offset
    stream.acknowledged = message.offset
    stream.offset = Math.max(stream.offset, message.offset)
    this.#pump(stream)
  }

  cancel(to: NodeId): void {
    const stream = this.#streams.get(to)
    if (stream !== undefined) this.#release(stream)
  }

  close(): void {
    for (const stream of this.#streams.values()) this.#release(stream)
  }

  async #open(stream: Stream): Promise<void> {
    const reader = await this.#options.open(stream.to)
    if (stream.ended || reader === undefined) {
      await reader?.close()
      if (!stream.ended) this.#end(stream, false)
      return
    }
    stream.reader = reader
    this.#armResend(stream)
    this.#pump(stream)
  }

  #pump(stream: Stream): void {
    if (stream.isSending || stream.ended) return
    stream.isSending = true
    this.#sendChunks(stream)
      .catch((cause: unknown) => this.#handleError(stream, cause))
      .finally(() => (stream.isSending = false))
  }

  async #sendChunks(stream: Stream): Promise<void> {
    const { machine, send } = this.#options
    const { reader } = stream
    if (reader === undefined) return
    const isWindowFull = (): boolean => stream.offset - stream.acknowledged >= windowBytes
    while (!stream.ended && stream.offset < reader.size && !isWindowFull()) {
      const { offset } = stream
      const data = await reader.read(offset, Math.min(chunkBytes, reader.size - offset))
      // The offset may have been rewound during the read.
      if (stream.ended || stream.offset !== offset) continue
      stream.offset = offset + data.byteLength
      const isLast = stream.offset === reader.size
      const message = machine.snapshotMessage?.(
        stream.to,
        stream.transferId,
        reader.meta,
        offset,
        data,
        isLast,
      )
      // This node no longer leads. The protocol cancels the stream itself.
      if (message === undefined) return
      send(message)
    }
  }

  #armResend(stream: Stream): void {
    stream.timer = this.#options.world.timers.after(resendMs, () => {
      // A follower that has every byte sent is not silent. It is waiting for this node's slow read.
      if (stream.isSending && stream.offset === stream.acknowledged) stream.silentRounds = 0
      if (++stream.silentRounds > maxSilentRounds) {
        this.#end(stream, false)
        return
      }
      if (stream.silentRounds > 1) stream.offset = stream.acknowledged
      this.#armResend(stream)
      this.#pump(stream)
    })
  }

  #handleError(stream: Stream, cause: unknown): void {
    if (stream.ended) return
    if (isAlthingError(cause, 'corrupt')) {
      this.#options.fail(cause)
      return
    }
    const reason = errorText(cause)
    this.#options.world.logger.log(
      'error',
      'could not send a snapshot to a follower; the leader will retry',
      { to: stream.to, reason },
    )
    this.#end(stream, false)
  }

  #end(stream: Stream, ok: boolean): void {
    const index = stream.reader?.meta.index ?? 0
    this.#release(stream)
    this.#options.finished(stream.to, index, ok)
  }

  #release(stream: Stream): void {
    stream.ended = true
    stream.timer?.cancel()
    if (this.#streams.get(stream.to) === stream) this.#streams.delete(stream.to)
    void stream.reader?.close().catch(() => {})
  }
}
