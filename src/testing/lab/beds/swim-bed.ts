import type { MemberState, SwimMessage } from '../../../protocols/membership/types.ts'
import { SwimGroup } from '../../swim-simulation/swim-group.ts'
import { type Bed, type Bench, noQuorum, notConverged } from '../bed.ts'
import type { Description } from '../lab-network.ts'
import type { NodeView, Stall } from '../lab-run.ts'

/** A suspicion lasts from 1.2 to 2.4 seconds. */
const swim = { probeIntervalMs: 400, probeTimeoutMs: 160, suspicionAlpha: 3, suspicionBeta: 2 }

const nameOf = (id: number): string => `m${id}`
const numberOf = (name: string): number => Number(name.slice(1))

/** SWIM in the lab. It promises no safety, so the verdict only says whether all members know who is running. */
export class SwimBed implements Bed {
  readonly time: SwimGroup
  readonly #bench: Bench
  readonly #changed = new Set<number>()

  constructor(bench: Bench) {
    this.#bench = bench
    this.time = new SwimGroup({
      seed: bench.random.integer(0, 2 ** 32),
      size: bench.ids.length,
      swim,
      happened: (at) => this.#changed.add(numberOf(at)),
    })
    this.time.carrier = ({ from, to, message }, _, deliver) => {
      this.#changed.add(numberOf(from))
      bench.network.send(numberOf(from), numberOf(to), describe(message), () => {
        this.#changed.add(numberOf(to))
        deliver()
      })
    }
  }

  /** The members know each other from the start. */
  begin(): void {}

  kill(id: number): void {
    this.time.crash(nameOf(id))
  }

  revive(id: number): void {
    const addresses = this.#bench.ids.filter((other) => other !== id).map(nameOf)
    this.time.start(nameOf(id))
    this.time.step(nameOf(id), { type: 'join', addresses })
  }

  view(id: number): NodeView {
    const { incarnation, state } = this.time.member(nameOf(id)).self
    const suspects = this.#seenAs(id, ['suspect']).join(', ')
    const fields = { incarnation, suspects, failed: this.#seenAs(id, ['failed']).join(', ') }
    return { role: state, rank: suspects === '' ? 'follows' : 'unsettled', fields, log: [] }
  }

  settle(): Iterable<number> {
    const changed = [...this.#changed]
    this.#changed.clear()
    return changed
  }

  stall(): Stall | undefined {
    const { network } = this.#bench
    const { running } = network
    const isWrong = (id: number): boolean =>
      this.#seenAs(id, ['alive', 'degraded', 'recovered', 'suspect']).join() !==
      running.filter((other) => other !== id).join()
    return noQuorum(network, 1) ?? notConverged(running.filter(isWrong))
  }

  #seenAs(id: number, states: readonly MemberState[]): number[] {
    const members = [...this.time.member(nameOf(id)).members()]
    return members
      .filter(({ state }) => states.includes(state))
      .map((member) => numberOf(member.id))
      .sort()
  }
}

function describe(message: SwimMessage): Description {
  const { type, claims } = message
  const news = claims
    .map(({ id, state, incarnation }) => `${numberOf(id)} ${state} #${incarnation}`)
    .join(', ')
  const details = {
    ...('target' in message && { target: numberOf(message.target) }),
    ...(news !== '' && { news }),
  }
  // Probes are the protocol's whole work, so none of them counts as a mere heartbeat.
  return { kind: type, details, isHeartbeat: false }
}
