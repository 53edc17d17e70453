// Trouble is what must never end a run: outages, bugs and mixed code. It is drawn apart, so a seed keeps its program.
import type { Random } from '../../src/core/contracts/world.ts'
import type { Flow, Leaf, Node, Program, StepNode } from './program.ts'

export interface Trouble {
  /** The provider answers 503 until then. */
  readonly outageMs: number
  /** The release that fixes the bugs comes then. Until that time, the second worker keeps `laggingRelease`. */
  readonly fixMs: number
  readonly laggingRelease: number
  /** The second worker cannot reach the store for this time. */
  readonly cut: { readonly atMs: number; readonly forMs: number } | undefined
}

export const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000]

export class TroubleGenerator {
  readonly #random: Random

  constructor(random: Random) {
    this.#random = random
  }

  /** A worker of 0.7 with an older setting ends a run at a long outage or an early bug. Beside it, `isOutlasted` is false. */
  trouble(program: Program, isOutlasted: boolean): { readonly program: Program; readonly trouble: Trouble } {
    const trouble = {
      outageMs: this.#pick([20 * minuteMs, dayMs, 3 * dayMs]),
      fixMs: this.#pick([0, 30_000, 10 * minuteMs]),
      laggingRelease: this.#pick([1, 1, 2]),
      cut: this.#pick([
        undefined,
        { atMs: this.#pick([0, 5, 10, 20, 40]), forMs: this.#pick([50, 3_000, 100_000]) },
      ]),
    }
    return { program: isOutlasted ? this.#flow(program) : program, trouble }
  }

  #flow<Given extends Flow>(flow: Given): Given {
    return { ...flow, body: this.#nodes(flow.body, true) }
  }

  /** No bug goes where the code would catch it: that is the code's own decision. */
  #nodes(nodes: readonly Node[], mayThrow: boolean): Node[] {
    const bug = (): Node[] => (mayThrow && this.#random.float() < 0.12 ? [{ type: 'bug' }] : [])
    return [...bug(), ...nodes.flatMap((node) => [this.#node(node, mayThrow), ...bug()])]
  }

  #node(node: Node, mayThrow: boolean): Node {
    switch (node.type) {
      case 'race':
        return { ...node, members: node.members.map((each) => this.#node(each, mayThrow) as Leaf) }
      case 'all':
        return { ...node, branches: node.branches.map((each) => this.#nodes(each, mayThrow)) }
      case 'catch':
      case 'finally':
        return { ...node, body: this.#nodes(node.body, false), handler: this.#nodes(node.handler, mayThrow) }
      case 'child':
        return { ...node, flow: this.#flow(node.flow) }
      case 'step':
        return this.#step(node)
      default:
        return node
    }
  }

  /** A step that can never succeed keeps its limit. */
  #step(step: StepNode): StepNode {
    if (step.outcome === 'fails' || step.timeout !== undefined) return step
    return { ...step, trouble: this.#pick([undefined, undefined, 'outage', 'outage', 'bug', 'undo-bug']) }
  }

  #pick<const T>(items: readonly T[]): T {
    return items[Math.floor(this.#random.float() * items.length)] as T
  }
}
