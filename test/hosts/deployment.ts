import { built, type Child } from '../processes/support/child.ts'
import { eventually, Hopeless } from '../processes/support/eventually.ts'
import type { ProbeName } from './application.ts'
import type { Backend } from './backend.ts'
import type { Environment } from './host.ts'
import { PrivateNetwork } from './private-network.ts'

const peers = new Map([
  ['app1', 'app2'],
  ['app2', 'app1'],
])

/** The same at every level: Linux gives up a connection attempt after 127 s, which must not rescue a client that hangs. */
const hangMs = 90_000

/**
 * An engine's servers and two applications, each on its own host. Probes label their work with the current round.
 * Rounds are odd during a fault and even after it, so earlier work never counts as recovery.
 */
export class Deployment {
  readonly network: PrivateNetwork
  readonly #backends: readonly Backend[]
  readonly #probes: readonly ProbeName[]
  readonly #apps = new Map<string, Child>()
  #env: Environment = {}
  #round = 0

  private constructor(network: PrivateNetwork, backends: readonly Backend[], probes: readonly ProbeName[]) {
    this.network = network
    this.#backends = backends
    this.#probes = probes
  }

  static async create(backends: readonly Backend[], probes: readonly ProbeName[]): Promise<Deployment> {
    const names = [...backends.flatMap(({ hosts }) => hosts), ...peers.keys()]
    return new Deployment(await PrivateNetwork.start(names), backends, probes)
  }

  async install(): Promise<void> {
    for (const backend of this.#backends)
      this.#env = { ...this.#env, ...(await backend.install(this.network)) }
    for (const name of peers.keys()) await this.start(name)
  }

  /** Starts what belongs on a host. */
  async start(name: string): Promise<void> {
    await this.#backends.find(({ hosts }) => hosts.includes(name))?.start(this.network, name)
    const peer = peers.get(name)
    if (peer === undefined) return
    const words = [process.execPath, built('test/hosts/application.js'), peer, ...this.#probes]
    this.#apps.set(name, this.network.host(name).start(words, this.#env))
  }

  beginFaultRound(): void {
    this.#begin(this.#round + 1)
  }

  /** The probes that have not passed this round on both applications. */
  failing(): ProbeName[] {
    const reports = [...this.#apps.values()].map((app) =>
      app.events.filter(({ passed }) => passed === this.#round),
    )
    return this.#probes.filter(
      (name) => !reports.every((events) => events.some(({ probe }) => probe === name)),
    )
  }

  /** Waits until every probe passes a new round. Resolves with the seconds that each took. */
  async recovery(): Promise<Record<string, number>> {
    this.#begin(this.#round + 2 - (this.#round % 2))
    const startMs = performance.now()
    const seconds: Record<string, number> = {}
    const look = (): true => {
      for (const [name, app] of this.#apps)
        if (!app.isRunning) throw new Hopeless(`${name} ended: ${app.errors.slice(-4_000)}`)
      const failing = this.failing()
      for (const probe of failing) seconds[probe] = Math.ceil((performance.now() - startMs) / 1_000)
      if (failing.length > 0) throw new Error(this.#explain(failing))
      return true
    }
    await eventually('every block works', look, hangMs)
    return seconds
  }

  #begin(round: number): void {
    this.#round = round
    for (const app of this.#apps.values()) app.say(String(round))
  }

  #explain(failing: readonly ProbeName[]): string {
    const reports = [...this.#apps].map(([name, { events, errors }]) => {
      const last = failing.map((each) =>
        JSON.stringify(events.findLast(({ probe }) => probe === each) ?? each),
      )
      return `${name}:\n${last.join('\n')}\n${errors.slice(-1_500)}`
    })
    return `failing in round ${this.#round}: ${failing.join(', ')}\n${reports.join('\n')}`
  }
}
