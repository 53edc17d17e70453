import { makeChain } from '../../../protocols/chain/chain.ts'
import { decodeRoute } from '../../../protocols/chain/route-codec.ts'
import type { GroupView, MachineEffect } from '../../../protocols/machine.ts'
import { createSyncInvariants } from '../../invariants/raft-invariants.ts'
import type { Bench } from '../bed.ts'
import { chainMaster, type Description } from '../lab-network.ts'
import type { NodeView } from '../lab-run.ts'
import { heartbeatMs } from './group-bed.ts'
import { LogBed, type LogKind } from './log-bed.ts'
import { judged, raftDescriber } from './majority-kinds.ts'

const minInSync = 2

/** Chain replication in the lab. A real cluster keeps the chain's view in group 1; here a simulated master does. */
export class ChainBed extends LogBed {
  readonly #master: { view: GroupView }
  /** The revision of the view that each running node has received. */
  readonly #knownRevisions = new Map<number, number>()

  constructor(bench: Bench) {
    const { ids } = bench
    const master = {
      view: { revision: 1, members: ids, holders: ids, minInSync, sync: { epoch: 1, inSync: ids } },
    }
    super(
      bench,
      chainKind(() => master.view),
    )
    this.#master = master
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
    this.#knownRevisions.set(id, 0)
    super.revive(id)
  }

  override view(id: number): NodeView {
    const view = super.view(id)
    return {
      ...view,
      fields: { ...view.fields, chain: this.life(id).machine.configuration.voters.join(' > ') },
    }
  }

  /** Lists the chain's running nodes from head to tail. Nodes that are not in the chain have no role. */
  override lineUp(): readonly number[] {
    const chain = this.#master.view.sync.inSync.filter((id) => !this.bench.network.down.has(id))
    return chain.length > 0 ? chain : super.lineUp()
  }

  /** Asks the master to change the view, by compare-and-set. */
  #claim(from: number, { revision, sync }: Extract<MachineEffect, { type: 'changeView' }>): void {
    this.bench.network.send(from, chainMaster, described('changeView', { revision, sync }), () => {
      const { view } = this.#master
      if (revision !== view.revision) return
      this.#master.view = { ...view, sync, revision: revision + 1 }
      this.#announce()
    })
  }

  #announce(): void {
    const { view } = this.#master
    const lacks = (id: number): boolean => (this.#knownRevisions.get(id) ?? 0) < view.revision
    for (const id of this.bench.network.running.filter(lacks)) {
      this.bench.network.send(chainMaster, id, described('view', view), () => {
        if (!lacks(id)) return
        this.#knownRevisions.set(id, view.revision)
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
