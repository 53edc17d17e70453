import type { GroupMachine, MachineEffect, MachineEvent, Standing } from '../../../protocols/machine.ts'
import { peek } from '../../../protocols/pbft/authenticator.ts'
import { operationOf } from '../../../protocols/pbft/journal.ts'
import { Pbft } from '../../../protocols/pbft/pbft.ts'
import { Roster } from '../../../protocols/pbft/roster.ts'
import type { Configuration, Message, RaftStatus } from '../../../protocols/raft/types.ts'
import { PbftInvariants } from '../../consensus/pbft-invariants.ts'
import { cheapKeyring } from '../../consensus/pbft-keys.ts'
import { Liar } from '../../consensus/pbft-liar.ts'
import { Plot } from '../../consensus/pbft-plot.ts'
import type { RunSetting, SubjectRun } from '../../consensus/subject.ts'
import type { Bench } from '../bed.ts'
import { type Description, detailsOf } from '../lab-network.ts'
import { LogBed, type LogKind } from './log-bed.ts'

const checkpointInterval = 8

/** A replica that remembers its steps, so that a twin can be brought into the same state. */
class RecordedPbft extends Pbft {
  readonly steps: (readonly [MachineEvent, number])[] = []

  override step(event: MachineEvent, nowMs: number): readonly MachineEffect[] {
    this.steps.push([event, nowMs])
    return super.step(event, nowMs)
  }
}

/** A replica that is honest until the scenario makes it Byzantine. */
class Turncoat implements GroupMachine {
  readonly #make: () => RecordedPbft
  readonly #honest: RecordedPbft
  #liar: Liar | undefined

  constructor(make: () => RecordedPbft) {
    this.#make = make
    this.#honest = make()
  }

  get nextDeadlineMs(): number {
    return this.#honest.nextDeadlineMs
  }

  get configuration(): Configuration {
    return this.#honest.configuration
  }

  /** Turns Byzantine. The liar takes over the honest replica, and gets a twin in the same state if it needs one. */
  join(plot: Plot): void {
    const unused = [this.#honest]
    const lies = plot.canSplit ? [] : (['equivocating'] as const)
    this.#liar = new Liar(this.status().id, plot, lies, () => unused.pop() ?? this.#twin())
  }

  step(event: MachineEvent, nowMs: number): readonly MachineEffect[] {
    return (this.#liar ?? this.#honest).step(event, nowMs)
  }

  status(): RaftStatus {
    return this.#honest.status()
  }

  standing(): Standing {
    return this.#honest.standing()
  }

  configurationAt(index: number): Configuration {
    return this.#honest.configurationAt(index)
  }

  term(index: number): number | undefined {
    return this.#honest.term(index)
  }

  #twin(): Pbft {
    const twin = this.#make()
    for (const step of this.#honest.steps) twin.step(...step)
    return twin
  }
}

/** The Byzantine replicas (liars) of a run. Once they are a third of the group, they work together to split it. */
class Conspiracy {
  readonly liars: number[] = []
  readonly #replicas = new Map<number, Turncoat>()
  #setting: RunSetting | undefined
  #plot: Plot | undefined

  setUp(setting: RunSetting): SubjectRun {
    this.#setting = setting
    const invariants = new PbftInvariants(setting, checkpointInterval)
    return {
      make: (given, restored, _, nowMs) => {
        const options = { ...given, keyring: cheapKeyring(given.id, setting.founders), checkpointInterval }
        const replicaRandom = (): typeof setting.random => setting.random.fork(`${given.id} ${nowMs}`)
        const replica = new Turncoat(() => new RecordedPbft(options, restored, replicaRandom(), nowMs))
        this.#replicas.set(given.id, replica)
        if (this.#plot?.liars.includes(given.id) === true) replica.join(this.#plot)
        return replica
      },
      check: (step) => invariants.check(step),
    }
  }

  recruit(id: number): void {
    const setting = this.#setting
    if (setting === undefined || this.liars.includes(id)) return
    this.liars.push(id)
    // With no honest replica left there is nobody to lie to.
    if (this.liars.length === setting.founders.length) return
    const plot = new Plot({ ...setting, liars: [...this.liars] }, (liar) =>
      cheapKeyring(liar, setting.founders),
    )
    this.#plot = plot
    for (const liar of this.liars) this.#replicas.get(liar)?.join(plot)
  }
}

/** PBFT in the lab, with the simulator's Byzantine replicas and its cheap stand-in for signatures. */
export class PbftBed extends LogBed {
  readonly #conspiracy: Conspiracy

  constructor(bench: Bench) {
    const conspiracy = new Conspiracy()
    const kind: LogKind = {
      disk: 'pbft',
      termName: 'view',
      takesRequests: true,
      hasTrailer: true,
      quorumOf: () => new Roster(bench.ids).quorum,
      setUp: (setting) => conspiracy.setUp(setting),
      commandOf(entry) {
        const { kind: operation, data } = operationOf(entry)
        return operation === 'command' ? data : undefined
      },
      describe,
    }
    super(bench, kind, conspiracy.liars)
    this.#conspiracy = conspiracy
  }

  lie(id: number): void {
    this.#conspiracy.recruit(id)
  }
}

function describe(message: Message): Description {
  if (message.type !== 'protocol') return { kind: message.type, details: {}, isHeartbeat: false }
  const body = peek(message.data)
  const claim = body.kind === 'prepare' ? body.claim : body
  const digest = 'digest' in claim && {
    digest: Buffer.from(claim.digest, 'latin1').toString('hex').slice(0, 6),
  }
  const isHeartbeat = body.kind === 'status' && body.suspicion === undefined
  const suspicion = body.kind === 'status' && { suspectsPrimary: !isHeartbeat }
  return { kind: body.kind, details: { ...detailsOf(claim), ...digest, ...suspicion }, isHeartbeat }
}
