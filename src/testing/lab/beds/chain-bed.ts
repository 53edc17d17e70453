import { makeChain } from '../../../protocols/chain/chain.ts'
import { decodeRoute } from '../../../protocols/chain/route-codec.ts'
import type { GroupView, MachineEffect } from '../../../protocols/machine.ts'
import { createSyncInvariants } from '../../invariants/raft-invariants.ts'
import type { Bench } from '../bed.ts'
import type { Description } from '../lab-network.ts'
import type { NodeView } from '../lab-run.ts'
import { heartbeatMs } from './group-bed.ts'
import { LogBed, type LogKind } from './log-bed.ts'
import { judged, raftDescriber } from './majority-kinds.ts'

const minInSync = 2
const master = 0

/** Chain replication in the lab. A real cluster keeps the chain's view in group 1; here a simulated master does. */
export class ChainBed extends LogBed {
  readonly #master: { view: GroupView }
  /** The revision of the view that each running node has received. */
  readonly #shown = new Map<number, number>()

  constructor(bench: Bench) {
    const { ids } = bench
    const kept = {
      view: { revision: 1, members: ids, holders: ids, minInSync, sync: { epoch: 1, inSync: ids } },
    }
    super(
      bench,
      chainKind(() => kept.view),
    )
    this.#master = kept
    this.group.watchers.push(({ id, effects }) => {
      for (const effect of effects) if (effect.type === 'changeView') this.#claim(id, effect)
    })
  }

  override begin(): void {
    super.begin()
    const repeat = (): void => {
      this.#announce()
      this.time.after(heartbeatMs, repeat)
    }
    repeat()
  }

  override revive(id: number): void {
    this.#shown.set(id, 0)
    super.revive(id)
  }

  override view(id: number): NodeView {
    const view = super.view(id)
    return {
      ...view,
      fields: { ...view.fields, chain: this.life(id).machine.configuration.voters.join(' > ') },
    }
  }

  /** The tail comes last. Nodes that are not in the chain have no role. */
  override lineUp(): readonly number[] {
    const chain = this.#master.view.sync.inSync.filter((id) => !this.bench.network.down.has(id))
    return chain.length > 0 ? chain : super.lineUp()
  }

  /** Asks the master to change the view, by compare-and-set. */
  #claim(from: number, { revision, sync }: Extract<MachineEffect, { type: 'changeView' }>): void {
    this.bench.network.send(from, master, described('changeView', { revision, sync }), () => {
      const { view } = this.#master
      if (revision !== view.revision) return
      this.#master.view = { ...view, sync, revision: revision + 1 }
      this.#announce()
    })
  }

  #announce(): void {
    const { view } = this.#master
    const lacks = (id: number): boolean => (this.#shown.get(id) ?? 0) < view.revision
    for (const id of this.bench.network.running.filter(lacks)) {
      this.bench.network.send(master, id, described('view', view), () => {
        if (!lacks(id)) return
        this.#shown.set(id, view.revision)
        this.life(id).step({ type: 'view', view })
      })
    }
  }
}

function described(kind: string, { revision, sync }: Pick<GroupView, 'revision' | 'sync'>): Description {
  return {
    kind,
    details: { revision, epoch: sync.epoch, chain: sync.inSync.join(' > ') },
    isHeartbeat: false,
  }
}

function chainKind(view: () => GroupView): LogKind {
  const describeRaft = raftDescriber()
  return {
    disk: 'raft',
    termName: 'epoch',
    quorumOf: () => minInSync,
    setUp: ({ founders }) => judged(makeChain, founders, createSyncInvariants(view)),
    describe(message) {
      if (message.type !== 'protocol') return describeRaft(message)
      const chain = decodeRoute(message.data)?.route.line.join(' > ') ?? ''
      return { kind: 'route', details: { epoch: message.term, chain }, isHeartbeat: true }
    },
  }
}
