/** Says that one node comes before another. */
export interface Edge<Reason> {
  readonly from: number
  readonly to: number
  readonly reason: Reason
}

/** A directed graph of "comes before" edges between the nodes 0 to `size - 1`. */
export class OrderGraph<Reason> {
  readonly #into: Edge<Reason>[][]

  constructor(size: number) {
    this.#into = Array.from({ length: size }, () => [])
  }

  add(from: number, to: number, reason: Reason): void {
    this.#into[to]?.push({ from, to, reason })
  }

  into(node: number): readonly Edge<Reason>[] {
    return this.#into[node] ?? []
  }

  /** Sorts the nodes topologically, by a depth-first search against the edges. Returns a cycle if there is one. */
  sort(): { readonly order: readonly number[] } | { readonly cycle: readonly Edge<Reason>[] } {
    const order: number[] = []
    const edgesVisited = new Int32Array(this.#into.length)
    // A node is `open` while it is on the search path, so an edge from an open node closes a cycle.
    const states = new Array<'open' | 'done' | undefined>(this.#into.length)
    for (let root = 0; root < states.length; root++) {
      const path = states[root] === undefined ? [root] : []
      for (let node = path.at(-1); node !== undefined; node = path.at(-1)) {
        states[node] = 'open'
        const visited = edgesVisited[node] as number
        edgesVisited[node] = visited + 1
        const edge = this.into(node)[visited]
        if (edge === undefined) {
          states[node] = 'done'
          order.push(path.pop() as number)
        } else if (states[edge.from] === 'open') return { cycle: this.#shortestCycle(edge) }
        else if (states[edge.from] === undefined) path.push(edge.from)
      }
    }
    return { order }
  }

  /** Searches breadth first, backwards from the start of `closing` to its end. */
  #shortestCycle(closing: Edge<Reason>): Edge<Reason>[] {
    const onward = new Map([[closing.from, closing]])
    for (const node of onward.keys())
      for (const edge of this.into(node)) if (!onward.has(edge.from)) onward.set(edge.from, edge)
    const cycle = [closing]
    for (let node = closing.to; node !== closing.from; node = (cycle.at(-1) as Edge<Reason>).to)
      cycle.push(onward.get(node) as Edge<Reason>)
    return cycle
  }
}
