import type { MachineEffect } from '../../protocols/machine.ts'
import { decodeConfiguration } from '../../protocols/raft/configuration.ts'
import type { Configuration, Entry, NodeId } from '../../protocols/raft/types.ts'
import { digestEntry } from '../invariants/entry-digest.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import type { MachineStep } from './subject.ts'

/** The replicated state in this simulation is a hash over all entries so far. */
export function nextState(state: number, entry: Entry): number {
  return (Math.imul(state ^ digestEntry(entry), 0x01000193) + Math.imul(entry.term, 0x9e3779b1)) >>> 0
}

interface Command {
  readonly data: Uint8Array
  /** The log index at which it was applied, or 0 until then. */
  index: number
  /** Why its proposer was told that it will never be applied. */
  refusal?: string
}

/** The proposals that a member has appended since its start, and has yet to answer, by log index. */
interface Waiting {
  readonly life: number
  readonly inLog: Map<number, { readonly command: number; readonly term: number }>
}

/**
 * Checks what every consensus protocol promises (see `machine.ts`): one agreed log, true answers and current reads.
 * It sees only the steps of honest members, and throws an `InvariantViolation`.
 */
export class OneLog {
  /** The newest configuration that was applied. */
  configuration: Configuration
  /** The ids of the reads that were answered. */
  readonly answered = new Set<number>()
  readonly #liars: readonly NodeId[]
  /** The state and the term after each log index. */
  readonly #states: number[] = [0]
  readonly #terms: number[] = [0]
  readonly #commands: Command[] = []
  readonly #batches = new Map<number, readonly number[]>()
  /** For each open read: the index of the last command that some member had applied when it began. */
  readonly #minReadIndexes = new Map<number, number>()
  readonly #waiting = new Map<NodeId, Waiting>()
  readonly #leaders = new Map<number, NodeId>()
  #lastCommandIndex = 0

  constructor(configuration: Configuration, liars: readonly NodeId[]) {
    this.configuration = configuration
    this.#liars = liars
  }

  get lastIndex(): number {
    return this.#states.length - 1
  }

  get reigns(): number {
    return this.#leaders.size
  }

  /** Creates a unique command. */
  command(paddingBytes = 0): Uint8Array {
    const data = Buffer.alloc(4 + paddingBytes)
    data.writeUInt32LE(this.#commands.length)
    this.#commands.push({ data, index: 0 })
    return data
  }

  /** The log index at which the command was applied, or 0. */
  indexOf(data: Uint8Array): number {
    return this.#commands[numberOf(data)]?.index ?? 0
  }

  stepped({ id, life, event, effects }: MachineStep): void {
    if (event.type === 'propose') this.#batches.set(event.id, event.data.map(numberOf))
    if (event.type === 'read') this.#minReadIndexes.set(event.id, this.#lastCommandIndex)
    let waiting = this.#waiting.get(id)
    if (waiting?.life !== life) {
      waiting = { life, inLog: new Map() }
      this.#waiting.set(id, waiting)
    }
    for (const effect of effects) this.#checkEffect(id, waiting, effect)
  }

  /** Checks that a member's state after entry `index`, from its log or a snapshot, agrees with the others. */
  expectState(id: NodeId, index: number, state: number): void {
    if (this.#states[index] === state) return
    const problem = `node ${id} has a different state at log index ${index} than the member that applied it first`
    throw new InvariantViolation('agreement', problem)
  }

  #checkEffect(id: NodeId, waiting: Waiting, effect: MachineEffect): void {
    switch (effect.type) {
      case 'apply':
        for (const entry of effect.entries) this.#applied(id, waiting, entry)
        return
      case 'proposalsAppended':
        for (const [i, command] of (this.#batches.get(effect.id) ?? []).entries())
          waiting.inLog.set(effect.firstIndex + i, { command, term: effect.term })
        return
      case 'proposalsDropped':
        for (const command of this.#batches.get(effect.id) ?? []) this.#refuse(command, effect.reason)
        return
      case 'readReady':
        return this.#readReady(id, effect.id, effect.index)
      case 'stateChanged':
        return effect.role === 'leader' ? this.#leads(id, effect.term) : waiting.inLog.clear()
      default:
    }
  }

  #applied(id: NodeId, { inLog }: Waiting, entry: Entry): void {
    const { index, term } = entry
    if (index === this.#states.length) this.#firstApplied(id, entry)
    this.expectState(id, index, nextState(this.#states[index - 1] ?? 0, entry))
    const proposal = inLog.get(index)
    if (proposal === undefined) return
    inLog.delete(index)
    if (proposal.term !== term || entry.kind !== 'command')
      return this.#refuse(proposal.command, 'overwritten')
    if (numberOf(entry.data) === proposal.command) return
    const problem = `node ${id} acknowledges command ${proposal.command}, but entry ${index} holds a different command`
    throw new InvariantViolation('true-answers', problem)
  }

  #firstApplied(id: NodeId, entry: Entry): void {
    const { index, term } = entry
    const termBefore = this.#terms[index - 1] as number
    if (term < termBefore) {
      const problem = `node ${id} applies entry ${index} of term ${term} after one of term ${termBefore}, but election terms in the log must never decrease`
      throw new InvariantViolation('terms-never-fall', problem)
    }
    this.#terms.push(term)
    this.#states.push(nextState(this.#states[index - 1] as number, entry))
    if (entry.kind === 'configuration') this.configuration = decodeConfiguration(entry.data)
    if (entry.kind !== 'command') return
    this.#lastCommandIndex = index
    const command = this.#commands[numberOf(entry.data)]
    const problem = this.#problemOf(command, entry)
    // A Byzantine leader may order any command.
    if (problem !== undefined && this.#liars.length === 0)
      throw new InvariantViolation(
        'validity',
        `node ${id} applies at index ${index} a command that ${problem}`,
      )
    if (command?.index === 0) command.index = index
  }

  #problemOf(command: Command | undefined, { data }: Entry): string | undefined {
    if (command === undefined || Buffer.compare(command.data, data) !== 0) return 'nobody proposed'
    if (command.index > 0) return `was applied at index ${command.index} already`
    return command.refusal && `was refused as ${command.refusal}`
  }

  #refuse(number: number, reason: string): void {
    const command = this.#commands[number] as Command
    command.refusal = reason
    if (command.index === 0 || this.#liars.length > 0) return
    const problem = `command ${number} is refused as ${reason}, but was applied at index ${command.index}`
    throw new InvariantViolation('true-answers', problem)
  }

  #readReady(id: NodeId, read: number, index: number): void {
    const minIndex = this.#minReadIndexes.get(read)
    this.#minReadIndexes.delete(read)
    if (minIndex === undefined)
      throw new InvariantViolation(
        'true-answers',
        `node ${id} answers read ${read}, which was never requested or was already answered`,
      )
    this.answered.add(read)
    if (index >= minIndex) return
    const problem = `node ${id} served a stale read at log index ${index}, but ${minIndex} was applied before the read began`
    throw new InvariantViolation('reads-are-current', problem)
  }

  #leads(id: NodeId, term: number): void {
    const other = this.#leaders.get(term) ?? id
    this.#leaders.set(term, id)
    if (other === id) return
    const problem = `nodes ${other} and ${id} are both leader in term ${term}`
    throw new InvariantViolation('one-leader-a-term', problem)
  }
}

/** Returns -1 for bytes that are not a command. */
function numberOf(data: Uint8Array): number {
  return data.byteLength < 4 ? -1 : Buffer.from(data.buffer, data.byteOffset, 4).readUInt32LE()
}
