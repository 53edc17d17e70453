import { errorText } from '../../core/base/error-text.ts'
import { invalidArgument } from '../../core/contracts/errors.ts'
import { type ConsensusProtocol, faultsTolerated, protocolCapabilities } from '../../protocols/consensus.ts'
import { membersOf } from '../../protocols/raft/configuration.ts'
import type { RaftStatus } from '../../protocols/raft/types.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import { countsOf, type RunReport, verdictOf } from '../store-simulation/run-report.ts'
import type { TracedStep } from '../store-simulation/trace.ts'
import { faultClasses } from '../world/fault-classes.ts'
import { SeededRandom } from '../world/seeded-random.ts'
import { type ConsensusFault, ConsensusFaults, consensusFaults } from './consensus-faults.ts'
import { ConsensusGroup, type GroupShape } from './consensus-group.ts'
import type { MemberLife } from './member-life.ts'
import type { MachineStep } from './subject.ts'
import { subjectOf } from './subjects.ts'

export interface ConsensusSimulationOptions {
  readonly protocol: ConsensusProtocol
  readonly seed: number
  /** Faults that may happen; each seed draws some of them. Default: all. */
  readonly faults?: readonly ConsensusFault[] | undefined
  /** Default: drawn from the seed. */
  readonly nodes?: number | undefined
  /** The number of Byzantine members. Default: drawn from the seed, up to as many as the protocol tolerates. */
  readonly liars?: number | undefined
  /** Simulated seconds under faults. Default: 4 to 12, drawn from the seed. */
  readonly seconds?: number | undefined
}

const maxNodes = 64
/** Timeouts that have backed off take long to come down again. */
const maxHealingMs = 120_000
const probeEveryMs = 250

/**
 * Simulates one seed of a protocol's state machines alone. Clients run under faults, and after the healing every
 * member must apply and read again. It takes milliseconds, where the whole store takes a second. It throws only
 * `invalid-argument`.
 */
export function simulateConsensus(
  options: ConsensusSimulationOptions,
  stepped?: (step: TracedStep) => void,
): RunReport {
  checkConsensusOptions(options)
  const { protocol, seed } = options
  const random = new SeededRandom(`${protocol} ${seed}`)
  const faultChance = random.pick([0.3, 0.6, 1])
  // `drawShape` decides whether there are liars, so that fault is always kept here.
  const faults = (options.faults ?? consensusFaults).filter(
    (name) => name === 'liars' || random.chance(faultChance),
  )
  const shape = drawShape(options, faults, random)
  const group = new ConsensusGroup(shape, subjectOf(protocol), random.fork('group'))
  const injector = new ConsensusFaults(group, random.fork('faults'))
  const totals = { steps: 0, calls: 0, hash: 0 }
  group.watchers.push(({ timeMs, id, event, effects }) => {
    totals.steps++
    if (event.type === 'propose' || event.type === 'read') totals.calls++
    // An FNV-style hash of the run. Two runs of one seed must give the same.
    totals.hash = Math.imul(totals.hash ^ (timeMs * 1_000 + id + 64 * effects.length), 0x01000193) >>> 0
  })
  if (stepped !== undefined) group.watchers.push(tracing(group, stepped))
  const violation = violationOf(() => {
    const endMs = (options.seconds ?? random.pick([4, 8, 12])) * 1_000
    injector.begin(faults, random.pick([150, 400, 1_000]))
    for (const member of group.members.values()) group.start(member)
    runClients(group, random.fork('clients'), endMs)
    group.network.runUntil(endMs)
    injector.heal()
    expectServing(group)
  })
  const { nowMs } = group.network
  return {
    seed,
    ...verdictOf({ violation }, nowMs),
    logHash: totals.hash.toString(16),
    configuration: { nodes: shape.nodes, faults: faultClasses.filter((name) => injector.counts.has(name)) },
    virtualMs: nowMs,
    events: totals.steps,
    steps: totals.steps,
    entries: group.log.lastIndex,
    calls: totals.calls,
    faults: countsOf(injector.counts),
    reached: { leaders: group.log.reigns, readsAnswered: group.log.answered.size, ...countsOf(group.counts) },
  }
}

/** Checks the numbers of nodes and of Byzantine members. Throws `invalid-argument`. */
export function checkConsensusOptions({
  protocol,
  nodes,
  liars,
}: Omit<ConsensusSimulationOptions, 'seed'>): void {
  const { toleratesLiars } = protocolCapabilities[protocol]
  const minNodes = toleratesLiars ? 4 : 1
  if (nodes !== undefined && (nodes < minNodes || nodes > maxNodes))
    throw invalidArgument('nodes', nodes, `${minNodes} to ${maxNodes}`)
  if (liars === undefined || liars === 0) return
  if (!toleratesLiars)
    throw invalidArgument('liars', liars, `0: ${protocol} does not tolerate Byzantine members`)
  if (liars > (nodes ?? minNodes) - 2)
    throw invalidArgument('liars', liars, `at most ${(nodes ?? minNodes) - 2}: two members must be honest`)
}

function tracing(
  { subject }: ConsensusGroup,
  stepped: (step: TracedStep) => void,
): (step: MachineStep) => void {
  const lastStatus = new Map<string, RaftStatus>()
  return ({ id, life, machine, ...step }) => {
    const before = lastStatus.get(`${id}/${life}`)
    const after = machine.status()
    lastStatus.set(`${id}/${life}`, after)
    stepped({ ...step, member: { id, life }, before, after, kindOf: (message) => subject.kindOf(message) })
  }
}

function drawShape(
  options: ConsensusSimulationOptions,
  faults: readonly ConsensusFault[],
  random: SeededRandom,
): GroupShape {
  const { protocol } = options
  const { sizes } = subjectOf(protocol)
  // If the number of liars is given, the smallest group best shows what they can do.
  const nodes = options.nodes ?? (options.liars === undefined ? random.pick(sizes) : Math.min(...sizes))
  const mayLie = protocolCapabilities[protocol].toleratesLiars && faults.includes('liars')
  const liars = options.liars ?? (mayLie && random.chance(0.75) ? faultsTolerated(protocol, nodes) : 0)
  const electionTimeoutMs = random.pick([300, 500])
  return {
    protocol,
    nodes,
    liars: random.shuffle(Array.from({ length: nodes }, (_, i) => i + 1)).slice(0, liars),
    machine: {
      electionTimeoutMs,
      heartbeatMs: 100,
      inflightMessagesMax: random.pick([2, 8, 64]),
      messageBytesMax: random.pick([64, 256, 1024 * 1024]),
      announceDelayMs: random.pick([0, 1]),
    },
    links: {
      delayMsMin: 0.1,
      delayMsMax: random.pick([1, 5, 15]),
      lossShare: 0,
      doubleShare: 0,
      strayShare: 0,
    },
    diskMsMean: random.pick([0.3, 2, 8]),
    snapshotEntries: random.pick([8, 25, 1_000]),
    keepEntries: random.pick([0, 0, 5, 40]),
  }
}

/** Clients call any member that believes it leads, even a deposed one, and now and then any other member. */
function runClients(group: ConsensusGroup, random: SeededRandom, endMs: number): void {
  const thinkMsMean = random.pick([30, 80, 250])
  const act = (): void => {
    if (group.network.nowMs >= endMs) return
    const { leaders, lives } = group
    const chosen = leaders.length > 0 && random.chance(0.75) ? leaders : lives
    const life = chosen.length === 0 ? undefined : random.pick(chosen)
    const id = group.nextId()
    const { requestOf } = group.subject
    if (random.chance(0.3)) life?.step({ type: 'read', id })
    else if (requestOf !== undefined && random.chance(0.1))
      life?.step({ type: 'request', id, request: requestOf(group.log.command()) })
    else {
      const data = Array.from({ length: random.pick([1, 1, 3]) }, () =>
        group.log.command(random.pick([0, 60])),
      )
      life?.step({ type: 'propose', id, data })
    }
    group.network.after(random.exponential(random.chance(0.4) ? 2 : thinkMsMean), act)
  }
  act()
}

/** A new command must reach every honest member, and then each must answer a read. */
function expectServing(group: ConsensusGroup): void {
  const { log, network } = group
  const endMs = network.nowMs + maxHealingMs
  const honest = (): MemberLife[] =>
    membersOf(log.configuration).flatMap((id) => {
      const member = group.members.get(id)
      return member?.isLiar === false ? (member.life ?? []) : []
    })
  const expectSoon = (what: string, probe: () => void, lacking: () => readonly MemberLife[]): void => {
    for (let left = lacking(); left.length > 0 || honest().length === 0; left = lacking()) {
      if (network.nowMs >= endMs) throw notServing(group, what, left)
      probe()
      network.runUntil(network.nowMs + probeEveryMs)
    }
  }
  const commands: Uint8Array[] = []
  const probeIndex = (): number =>
    commands.map((data) => log.indexOf(data)).find((index) => index > 0) ?? Infinity
  expectSoon(
    'apply a new command',
    () => probeIndex() === Infinity && commands.push(...submit(group, honest())),
    () => honest().filter(({ appliedIndex }) => appliedIndex < probeIndex()),
  )
  const reads: { readonly life: MemberLife; readonly id: number }[] = []
  const unread = (): MemberLife[] =>
    honest().filter((each) => !reads.some(({ life, id }) => life === each && log.answered.has(id)))
  const read = (life: MemberLife): void => {
    const id = group.nextId()
    reads.push({ life, id })
    life.step({ type: 'read', id })
  }
  expectSoon('answer a read', () => unread().forEach(read), unread)
}

/** Gives a new command to each leader, and to the others where the protocol lets a client do that. */
function submit(group: ConsensusGroup, honest: readonly MemberLife[]): Uint8Array[] {
  const { log, subject } = group
  const commands = group.leaders.map((leader) => {
    const command = log.command()
    leader.step({ type: 'propose', id: group.nextId(), data: [command] })
    return command
  })
  if (subject.requestOf === undefined) return commands
  for (const life of honest) {
    const command = log.command()
    life.step({ type: 'request', id: group.nextId(), request: subject.requestOf(command) })
    commands.push(command)
  }
  return commands
}

function notServing(group: ConsensusGroup, what: string, left: readonly MemberLife[]): InvariantViolation {
  const lines = group.lives.map(({ member, machine, appliedIndex }) => {
    const { role, term, leader, lastIndex, configuration } = machine.status()
    const state = JSON.stringify({ role, term, leader, appliedIndex, lastIndex, configuration })
    return `node ${member.id}${member.isLiar ? ' (lies)' : ''}: ${state}`
  })
  const problem = `nodes [${left.map(({ member }) => member.id)}] do not ${what} within ${maxHealingMs / 1_000} s`
  return new InvariantViolation('serves-after-healing', problem, lines.join('\n'))
}

function violationOf(play: () => void): InvariantViolation | undefined {
  try {
    play()
    return undefined
  } catch (error) {
    if (error instanceof InvariantViolation) return error
    return new InvariantViolation('assertion', errorText(error), error instanceof Error ? error.stack : '')
  }
}
