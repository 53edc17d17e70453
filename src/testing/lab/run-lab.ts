import { errorText } from '../../core/base/error-text.ts'
import { InvariantViolation } from '../invariants/violation.ts'
import { SeededRandom } from '../world/seeded-random.ts'
import type { Bed, Bench } from './bed.ts'
import { beds } from './beds/beds.ts'
import { LabClients } from './lab-clients.ts'
import { LabNetwork } from './lab-network.ts'
import type { Action, ActionResult, Finding, LabRun, LabVerdict, Scenario, Target } from './lab-run.ts'
import { parseScenario } from './scenario.ts'
import { StateRecorder } from './state-recorder.ts'

/**
 * Runs a scenario to its end, synchronously. The same scenario gives the same run. An action is not read before it is
 * due, so adding one never changes what came before it. It throws only `invalid-argument`.
 */
export function runLab(scenario: Scenario): LabRun {
  return new Lab(parseScenario(scenario)).run()
}

class Lab {
  readonly #scenario: Scenario
  readonly #network: LabNetwork
  readonly #bed: Bed
  readonly #clients: LabClients
  readonly #recorder: StateRecorder
  #violation: LabVerdict | undefined

  constructor(scenario: Scenario) {
    const ids = Array.from({ length: scenario.nodes }, (_, i) => i + 1)
    const random = new SeededRandom(`lab ${scenario.seed}`)
    const network = new LabNetwork(ids, random.fork('network'), () => this.#bed.time)
    const violated: Bench['violated'] = (finding) => this.#violated(finding)
    this.#scenario = scenario
    this.#network = network
    this.#bed = beds[scenario.protocol]({ ids, random, network, violated })
    this.#clients = new LabClients(this.#bed.time)
    this.#recorder = new StateRecorder(scenario.nodes, this.#bed, network)
  }

  run(): LabRun {
    const { actions, durationMs } = this.#scenario
    const results = actions.map((): ActionResult => ({ nodes: [], skipped: 'run-ended' }))
    const due = [...actions.entries()].filter(([, { atMs }]) => atMs <= durationMs)
    try {
      this.#bed.begin()
      this.#recorder.noteAll()
      for (const [place, action] of due.sort(([, a], [, b]) => a.atMs - b.atMs)) {
        this.#runUntil(action.atMs)
        this.#act(place, action, results)
        this.#bed.settle()
        this.#recorder.noteAll()
      }
      this.#runUntil(durationMs)
    } catch (error) {
      this.#violated(findingOf(error), errorText(error))
      this.#recorder.noteAll()
    }
    return {
      scenario: this.#scenario,
      endMs: this.#bed.time.nowMs,
      messages: this.#network.messages,
      states: this.#recorder.states,
      operations: this.#clients.operations,
      actions: results,
      verdict: this.#verdict(),
    }
  }

  #runUntil(timeMs: number): void {
    this.#bed.time.runUntil(timeMs, () => {
      for (const id of this.#bed.settle()) this.#recorder.noteView(id)
      return false
    })
  }

  #act(place: number, action: Action, results: ActionResult[]): void {
    const nodes = targetsOf(action).map((target) => this.#resolve(target))
    if (nodes.some((id) => id < 1 || id > this.#scenario.nodes))
      results[place] = { nodes: [], skipped: 'no-such-node' }
    else if (!this.#supports(action)) results[place] = { nodes, skipped: 'not-in-protocol' }
    else {
      results[place] = { nodes }
      this.#perform(place, action, nodes)
    }
  }

  #supports({ type }: Action): boolean {
    if (type === 'lie') return this.#bed.lie !== undefined
    return (type !== 'write' && type !== 'read') || this.#bed.call !== undefined
  }

  #perform(place: number, action: Action, nodes: readonly number[]): void {
    const bed = this.#bed
    const network = this.#network
    // An action without a node applies to all nodes, and one without a peer to all of its node's links.
    const [node = 0, peer] = nodes
    const isMeant = (from: number, to: number): boolean =>
      node === 0 || (from === node && (peer ?? to) === to)
    switch (action.type) {
      case 'kill':
        return this.#kill(node)
      case 'revive':
        for (const id of node === 0 ? [...network.down] : nodes) if (network.down.delete(id)) bed.revive(id)
        return
      case 'cut':
        return network.change(isMeant, { isCut: true })
      case 'split':
        return network.change((from, to) => nodes.includes(from) !== nodes.includes(to), { isCut: true })
      case 'heal':
        return network.change(isMeant, { isCut: false, slowMs: 0 })
      case 'slow':
        return network.change(isMeant, { slowMs: action.delayMs })
      case 'lie':
        this.#recorder.liars.add(node)
        return bed.lie?.(node)
      default: {
        const call = this.#clients.begin(place, action, node)
        return network.down.has(node) ? call.end('failed') : bed.call?.(call)
      }
    }
  }

  #kill(node: number): void {
    if (this.#network.down.has(node)) return
    this.#network.down.add(node)
    this.#bed.kill(node)
    this.#clients.disconnect(node)
  }

  /** Returns 0 for a role that no node has. */
  #resolve(target: Target): number {
    if (typeof target === 'number') return target
    const isLeader = (id: number): boolean => this.#bed.view(id).rank === 'leads'
    const { running } = this.#network
    const [leader, ...others] = this.#bed.lineUp?.() ?? [
      ...running.filter(isLeader),
      ...running.filter((id) => !isLeader(id)),
    ]
    return { leader, follower: others[0], last: others.at(-1) }[target] ?? 0
  }

  #violated(finding: Finding, detail?: string): void {
    this.#violation ??= { ...finding, atMs: this.#bed.time.nowMs, ...(detail !== undefined && { detail }) }
  }

  /** The earliest violation, whether of an invariant or of linearizability. Without one, a stall or `ok`. */
  #verdict(): LabVerdict {
    const seen = this.#clients.judge()
    if (seen?.kind === 'violation' && seen.atMs < (this.#violation?.atMs ?? Infinity)) return seen
    const safe = { kind: 'ok', code: 'safe', parameters: {} } as const
    return this.#violation ?? seen ?? { ...(this.#bed.stall() ?? safe), atMs: this.#bed.time.nowMs }
  }
}

export function targetsOf(action: Action): readonly Target[] {
  if (action.type === 'split') return action.nodes
  return [action.node, 'peer' in action ? action.peer : undefined].filter((target) => target !== undefined)
}

function findingOf(error: unknown): Finding {
  const name = error instanceof InvariantViolation ? error.invariant : 'assertion'
  if (name === 'agreement') return { kind: 'violation', code: 'disagreement', parameters: {} }
  return { kind: 'violation', code: 'invariant', parameters: { name } }
}
