import type { Bed } from './bed.ts'
import type { LabNetwork } from './lab-network.ts'
import type { NodeState, NodeView } from './lab-run.ts'

/** Records each node's states for the lab's diagram: a new one whenever something has changed. */
export class StateRecorder {
  readonly states: NodeState[][]
  readonly liars = new Set<number>()
  readonly #bed: Bed
  readonly #network: LabNetwork

  constructor(nodes: number, bed: Bed, network: LabNetwork) {
    this.states = Array.from({ length: nodes }, () => [])
    this.#bed = bed
    this.#network = network
  }

  /** Records one node's state after a protocol event, which can change only its view. */
  noteView(id: number): void {
    const states = this.states[id - 1]
    const last = states?.at(-1)
    if (last === undefined || this.#network.down.has(id)) return
    const view = this.#bed.view(id)
    if (!isSameView(last, view)) states?.push({ ...last, ...view, atMs: this.#bed.time.nowMs })
  }

  /** Records all nodes' states after an action of the scenario, which may also change their faults. */
  noteAll(): void {
    const network = this.#network
    for (const [i, states] of this.states.entries()) {
      const id = i + 1
      const last = states.at(-1)
      const isDown = network.down.has(id)
      const cutFrom = network.cutFrom(id)
      const isCut = cutFrom.length === this.states.length - 1
      const { role, rank, fields, log } = isDown && last !== undefined ? last : this.#bed.view(id)
      const status = isDown ? 'down' : isCut ? 'cut' : 'up'
      const faults = { status, isLying: this.liars.has(id), cutFrom, slowTo: network.slowTo(id) } as const
      const state = { atMs: last?.atMs ?? 0, role, rank, fields, log, ...faults }
      if (JSON.stringify(state) !== JSON.stringify(last))
        states.push({ ...state, atMs: this.#bed.time.nowMs })
    }
  }
}

function isSameView(a: NodeView, b: NodeView): boolean {
  return (
    a.role === b.role &&
    a.rank === b.rank &&
    Object.keys(b.fields).every((name) => a.fields[name] === b.fields[name]) &&
    (a.log === b.log || JSON.stringify(a.log) === JSON.stringify(b.log))
  )
}
