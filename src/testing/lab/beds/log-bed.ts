import { byteStringFromBytes } from '../../../core/base/bytes.ts'
import type { MachineEffect } from '../../../protocols/machine.ts'
import type { RequestAnswer } from '../../../protocols/pbft/client.ts'
import type { Entry, RaftStatus } from '../../../protocols/raft/types.ts'
import type { MachineStep } from '../../consensus/subject.ts'
import { type Bed, type Bench, type Call, noLeader, noQuorum, writeText } from '../bed.ts'
import type { LogEntry, NodeView, Stall } from '../lab-run.ts'
import { GroupBed, type GroupKind } from './group-bed.ts'

export interface LogKind extends GroupKind {
  /** The protocol's word for a term. */
  readonly termName: string
  quorumOf(nodes: number): number
  /** Default: the machine's `standing`. */
  roleOf?(status: RaftStatus): string
  /** The command in an entry on the disk. Default: its data. */
  commandOf?(entry: Entry): Uint8Array | undefined
  /** True if the last entry on disk is not part of the log. */
  readonly hasTrailer?: boolean
  /** True if a member that is not the leader accepts writes too. */
  readonly takesRequests?: boolean
}

/** What a node has in memory, from a start to a crash. */
class Replica {
  readonly applied: LogEntry[] = []
  value: number | null = null
  /** The calls that the machine has not answered, by their id. */
  readonly calls = new Map<number, Call>()
  /** Writes that it has put into its log as the leader. */
  proposed: Call[] = []
  reads: { readonly call: Call; readonly index: number }[] = []
  /** The log as it was last shown. Absent when it may have changed. */
  log: readonly LogEntry[] | undefined
}

/** The lab's fixture for a replicated log, on which clients read and write one register. */
export class LogBed extends GroupBed implements Bed {
  readonly #kind: LogKind
  readonly #replicas = new Map<number, Replica>()
  /** The clients' writes, by their command. */
  readonly #writes = new Map<string, Call>()

  constructor(bench: Bench, kind: LogKind, liars: readonly number[] = []) {
    super(bench, kind, liars)
    this.#kind = kind
    this.group.watchers.push((step) => this.#stepped(step))
  }

  override revive(id: number): void {
    this.#replicas.set(id, new Replica())
    super.revive(id)
  }

  call(call: Call): void {
    const life = this.life(call.node)
    const id = this.group.nextId()
    this.#replica(call.node).calls.set(id, call)
    if (call.value === undefined) return life.step({ type: 'read', id })
    const command = this.group.log.command()
    this.#writes.set(byteStringFromBytes(command), call)
    if (this.#kind.takesRequests === true && life.machine.status().role !== 'leader')
      life.step({ type: 'request', id, request: command })
    else life.step({ type: 'propose', id, data: [command] })
  }

  view(id: number): NodeView {
    const { machine } = this.life(id)
    const status = machine.status()
    const { role, term, leader, commitIndex } = status
    const replica = this.#replica(id)
    replica.log ??= [...replica.applied, ...this.#uncommitted(id, status)]
    return {
      role: this.#kind.roleOf?.(status) ?? machine.standing(this.time.nowMs).role,
      rank: role === 'leader' ? 'leads' : role === 'follower' ? 'follows' : 'unsettled',
      fields: { [this.#kind.termName]: term, leader, commitIndex, x: replica.value ?? '' },
      log: replica.log,
    }
  }

  /** If two nodes believe that they lead, the one with the later term comes first. */
  lineUp(): readonly number[] {
    const leadingTerm = (id: number): number => {
      const { role, term } = this.life(id).machine.status()
      return role === 'leader' ? term : 0
    }
    const { running } = this.bench.network
    const leader = running.toSorted((a, b) => leadingTerm(b) - leadingTerm(a)).slice(0, 1)
    return [...new Set([...leader, ...running])]
  }

  stall(): Stall | undefined {
    const { network, ids } = this.bench
    const needed = this.#kind.quorumOf(ids.length)
    const serves = this.group.leaders.some(
      ({ machine, member }) =>
        machine.status().committedInTerm &&
        machine.standing(this.time.nowMs).hasQuorum &&
        network.reachableFrom(member.id).length >= needed,
    )
    return noQuorum(network, needed) ?? (serves ? undefined : noLeader)
  }

  #replica(id: number): Replica {
    return this.#replicas.get(id) as Replica
  }

  #uncommitted(id: number, { lastIndex }: RaftStatus): LogEntry[] {
    const applied = this.#replica(id).applied.length
    const { commandOf = commandIn, hasTrailer = false } = this.#kind
    return this.member(id)
      .disk.entries.slice(0, hasTrailer ? -1 : undefined)
      .filter(({ index }) => index > applied && index <= lastIndex)
      .map((entry) => ({ text: this.#textOf(commandOf(entry)), term: entry.term, isCommitted: false }))
  }

  #writeOf(command: Uint8Array | undefined): Call | undefined {
    return command && this.#writes.get(byteStringFromBytes(command))
  }

  #textOf(command: Uint8Array | undefined): string {
    const value = this.#writeOf(command)?.value
    if (value !== undefined) return writeText(value)
    return command === undefined ? '' : 'forged'
  }

  /**
   * Applies committed entries, and answers the calls that are ready. Clients do not trust a Byzantine node: its reads
   * are never answered, and its writes only once an honest node applies them.
   */
  #stepped({ id, event, effects }: MachineStep): void {
    const replica = this.#replica(id)
    if (event.type === 'persisted') replica.log = undefined
    for (const effect of effects) {
      if (effect.type === 'apply') for (const entry of effect.entries) this.#apply(id, replica, entry)
      else if (!this.#lies(id)) answer(replica, effect)
    }
    const applied = replica.applied.length
    for (const { call, index } of replica.reads) if (index <= applied) call.end('ok', replica.value)
    replica.reads = replica.reads.filter(({ index }) => index > applied)
  }

  #apply(id: number, replica: Replica, entry: Entry): void {
    const command = commandIn(entry)
    replica.applied.push({ text: this.#textOf(command), term: entry.term, isCommitted: true })
    replica.log = undefined
    const write = this.#writeOf(command)
    if (write?.value === undefined) return
    replica.value = write.value
    if (!this.#lies(id) && (write.node === id || this.#lies(write.node))) write.end('ok')
  }

  #lies(id: number): boolean {
    return this.group.shape.liars.includes(id)
  }
}

function commandIn({ kind, data }: Entry): Uint8Array | undefined {
  return kind === 'command' ? data : undefined
}

/** Advances the client's call that an effect refers to. A leader that steps down cannot tell its writes' outcome. */
function answer(replica: Replica, effect: MachineEffect): void {
  if (effect.type === 'stateChanged' && effect.role !== 'leader')
    for (const call of replica.proposed.splice(0)) call.end('unknown')
  const call = 'id' in effect ? replica.calls.get(effect.id) : undefined
  if (call === undefined) return
  if (effect.type === 'proposalsAppended') replica.proposed.push(call)
  else if (effect.type === 'readReady') replica.reads.push({ call, index: effect.index })
  else if (effect.type !== 'answer') call.end('failed')
  else {
    const given = effect.answer as RequestAnswer
    if (!given.isExecuted) call.end(given.outcome === 'none' ? 'failed' : 'unknown')
  }
}
