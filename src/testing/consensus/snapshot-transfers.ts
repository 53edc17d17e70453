import type { MachineEffect } from '../../protocols/machine.ts'
import type { Message, NodeId } from '../../protocols/raft/types.ts'
import type { ConsensusGroup } from './consensus-group.ts'
import { digestOf, type StoredSnapshot } from './member-disk.ts'
import type { MemberLife } from './member-life.ts'

interface Stream extends StoredSnapshot {
  readonly transferId: number
}

/** The same as on a real node. */
const resendMs = 1_000
const maxRounds = 10

/** Sends and receives the snapshots of one simulated consensus member. Each is a single chunk. */
export class SnapshotTransfers {
  readonly #group: ConsensusGroup
  readonly #life: MemberLife
  readonly #streams = new Map<NodeId, Stream>()
  #isReceiving = false

  constructor(group: ConsensusGroup, life: MemberLife) {
    this.#group = group
    this.#life = life
  }

  /** Performs an effect that concerns a snapshot transfer, and ignores any other. */
  perform(effect: MachineEffect): void {
    if (effect.type === 'sendSnapshot') this.#start(effect.to)
    else if (effect.type === 'cancelSnapshot') this.#streams.delete(effect.to)
    else if (effect.type === 'acceptSnapshot') this.#accept(effect.message)
    else if (effect.type === 'snapshotProgress') {
      const { from, transferId, installed } = effect.message
      if (installed && this.#streams.get(from)?.transferId === transferId) this.#end(from, true)
    }
  }

  #start(to: NodeId): void {
    if (this.#streams.has(to)) return
    const { member } = this.#life
    const { snapshot } = member.disk
    if (snapshot === undefined) {
      this.#life.after(1, () => this.#end(to, false))
      return
    }
    const stream = { ...snapshot, transferId: this.#group.nextId() }
    this.#streams.set(to, stream)
    this.#life.after(this.#group.diskMs(member), () => this.#send(to, stream, 0))
  }

  #send(to: NodeId, stream: Stream, round: number): void {
    if (this.#streams.get(to) !== stream) return
    if (round > maxRounds) return this.#end(to, false)
    const { transferId, meta, data } = stream
    const message = this.#life.machine.snapshotMessage?.(to, transferId, meta, 0, data, true)
    if (message !== undefined) this.#life.send(message)
    this.#life.after(resendMs, () => this.#send(to, stream, round + 1))
  }

  #end(to: NodeId, ok: boolean): void {
    const index = this.#streams.get(to)?.meta.index ?? 0
    this.#streams.delete(to)
    this.#life.step({ type: 'snapshotSent', to, index, ok })
  }

  #accept({ from, transferId, snapshot: meta, data }: Extract<Message, { type: 'installSnapshot' }>): void {
    if (this.#isReceiving) return
    this.#isReceiving = true
    const life = this.#life
    const { member, machine } = life
    life.after(2 * this.#group.diskMs(member), () => {
      const isTrusted = machine.vouchesFor?.(meta, digestOf(data)) ?? true
      if (!isTrusted) this.#group.reached('snapshotsRefused')
      this.#isReceiving = isTrusted && member.disk.keep({ meta, data })
      if (!this.#isReceiving) return
      life.after(this.#group.diskMs(member), () => {
        this.#isReceiving = false
        life.install(from, transferId, { meta, data })
      })
    })
  }
}
