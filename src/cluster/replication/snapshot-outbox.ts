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

interface Transfer {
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
  readonly #transfers = new Map<NodeId, Transfer>()
  #nextTransferId: number

  constructor(options: SnapshotOutboxOptions) {
    this.#options = options
    // Start at random, so that a restarted leader never continues one of its old transfers.
    this.#nextTransferId = options.world.random.integer(1, 2 ** 40)
  }

  start(to: NodeId): void {
    if (this.#transfers.has(to)) return
    const transfer: Transfer = {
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
    this.#transfers.set(to, transfer)
    this.#open(transfer).catch((cause: unknown) => this.#handleError(transfer, cause))
  }

  progress(message: Extract<Message, { type: 'installSnapshotReply' }>): void {
    const transfer = this.#transfers.get(message.from)
    if (transfer?.reader === undefined || transfer.transferId !== message.transferId) return
    if (message.installed) {
      this.#end(transfer, true)
      return
    }
    if (message.offset > transfer.reader.size) return
    // A reply without progress still shows that the follower is alive. A lower offset asks to send from there again.
    if (message.offset >= transfer.acknowledged) transfer.silentRounds = 0
    else transfer.offset = message.offset
    transfer.acknowledged = message.offset
    transfer.offset = Math.max(transfer.offset, message.offset)
    this.#startSending(transfer)
  }

  cancel(to: NodeId): void {
    const transfer = this.#transfers.get(to)
    if (transfer !== undefined) this.#release(transfer)
  }

  close(): void {
    for (const transfer of this.#transfers.values()) this.#release(transfer)
  }

  async #open(transfer: Transfer): Promise<void> {
    const reader = await this.#options.open(transfer.to)
    if (transfer.ended || reader === undefined) {
      await reader?.close()
      if (!transfer.ended) this.#end(transfer, false)
      return
    }
    transfer.reader = reader
    this.#armResend(transfer)
    this.#startSending(transfer)
  }

  #startSending(transfer: Transfer): void {
    if (transfer.isSending || transfer.ended) return
    transfer.isSending = true
    this.#sendChunks(transfer)
      .catch((cause: unknown) => this.#handleError(transfer, cause))
      .finally(() => (transfer.isSending = false))
  }

  async #sendChunks(transfer: Transfer): Promise<void> {
    const { machine, send } = this.#options
    const { reader } = transfer
    if (reader === undefined) return
    const isWindowFull = (): boolean => transfer.offset - transfer.acknowledged >= windowBytes
    while (!transfer.ended && transfer.offset < reader.size && !isWindowFull()) {
      const { offset } = transfer
      const data = await reader.read(offset, Math.min(chunkBytes, reader.size - offset))
      // The offset may have been rewound during the read.
      if (transfer.ended || transfer.offset !== offset) continue
      transfer.offset = offset + data.byteLength
      const isLast = transfer.offset === reader.size
      const message = machine.snapshotMessage?.(
        transfer.to,
        transfer.transferId,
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

  #armResend(transfer: Transfer): void {
    transfer.timer = this.#options.world.timers.after(resendMs, () => {
      // A follower that has every byte sent is not silent. It is waiting for this node's slow read.
      if (transfer.isSending && transfer.offset === transfer.acknowledged) transfer.silentRounds = 0
      if (++transfer.silentRounds > maxSilentRounds) {
        this.#end(transfer, false)
        return
      }
      if (transfer.silentRounds > 1) transfer.offset = transfer.acknowledged
      this.#armResend(transfer)
      this.#startSending(transfer)
    })
  }

  #handleError(transfer: Transfer, cause: unknown): void {
    if (transfer.ended) return
    if (isAlthingError(cause, 'corrupt')) {
      this.#options.fail(cause)
      return
    }
    const reason = errorText(cause)
    this.#options.world.logger.log(
      'error',
      'could not send a snapshot to a follower; the leader will retry',
      { to: transfer.to, reason },
    )
    this.#end(transfer, false)
  }

  #end(transfer: Transfer, ok: boolean): void {
    const index = transfer.reader?.meta.index ?? 0
    this.#release(transfer)
    this.#options.finished(transfer.to, index, ok)
  }

  #release(transfer: Transfer): void {
    transfer.ended = true
    transfer.timer?.cancel()
    if (this.#transfers.get(transfer.to) === transfer) this.#transfers.delete(transfer.to)
    void transfer.reader?.close().catch(() => {})
  }
}
