// Where the services stand on the map: by how many calls a request needs to come to them. Pure.
import type { ServiceLink } from '../../api/types.ts'

export interface MapPlace {
  readonly name: string
  readonly column: number
  readonly row: number
}

/** Those that nobody calls stand at the left, those that they call beside them, and so on. */
export function mapLayout(links: readonly Pick<ServiceLink, 'from' | 'to'>[]): readonly MapPlace[] {
  const callees = new Map<string, string[]>()
  for (const { from, to } of links) {
    callees.set(from, [...(callees.get(from) ?? []), to])
    if (!callees.has(to)) callees.set(to, [])
  }
  const called = new Set(links.filter(({ from, to }) => from !== to).map(({ to }) => to))
  const names = [...callees.keys()]
  const places = new Map<string, MapPlace>()
  const heights: number[] = []
  const place = (name: string, column: number): void => {
    if (places.has(name)) return
    const row = heights[column] ?? 0
    heights[column] = row + 1
    places.set(name, { name, column, row })
  }
  for (const name of names) if (!called.has(name)) place(name, 0)
  // A map grows while one goes through it. Services that only call each other come last.
  for (const first of ['', ...names]) {
    if (first !== '') place(first, 0)
    for (const { name, column } of places.values())
      for (const callee of callees.get(name) ?? []) place(callee, column + 1)
  }
  return [...places.values()]
}
