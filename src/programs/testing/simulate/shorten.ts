import { movedPoint } from './faults.ts'
import { placeOf } from './report.ts'
import type { Outcome } from './seed-run.ts'

/** The search stops after this many runs or events. It ignores real time, so every machine gives the same report. */
const maxRuns = 100
const maxEvents = 150_000

/** Shrinks a failing run: it removes faults for as long as the same check still fails. */
export async function shorten(
  failing: Outcome,
  runWith: (points: readonly string[]) => Promise<Outcome>,
): Promise<Outcome> {
  const tried = new Set<string>()
  let eventCount = 0
  const shorterThan = async ({ faults }: Outcome): Promise<Outcome | undefined> => {
    for (const points of smallerFaultSets(faults.map(({ point }) => point))) {
      if (tried.size >= maxRuns || eventCount >= maxEvents) break
      if (tried.has(points.join())) continue
      tried.add(points.join())
      const outcome = await runWith(points)
      eventCount += outcome.eventCount
      if (checkOf(outcome) === checkOf(failing)) return outcome
    }
    return undefined
  }
  let best = failing
  for (;;) {
    const shorter = await shorterThan(best)
    if (shorter === undefined) return best
    best = shorter
  }
}

function* smallerFaultSets(points: readonly string[]): Generator<readonly string[]> {
  // Drop all faults, then each half, and finally each one (delta debugging: Zeller and Hildebrandt, 2002).
  for (let size = points.length; size > 0; size = size === 1 ? 0 : Math.ceil(size / 2))
    for (let from = 0; from < points.length; from += size) yield points.toSpliced(from, size)
  if (points.length < 2) return
  // A fault often causes one retry. Without it, the later faults must come one call earlier to hit the same work.
  for (const index of points.keys()) {
    const later = points.slice(index + 1).map((point) => movedPoint(point, (count) => count - 1))
    yield [...points.slice(0, index), ...later]
  }
  // Often one fault is enough, if it comes early.
  for (const count of [1, 2, 3, 4]) for (const point of points) yield [movedPoint(point, () => count)]
}

/** Two runs fail the same check if the same kind of error comes from the same line. */
function checkOf({ failure }: Outcome): string | undefined {
  if (failure === undefined) return undefined
  const { name, code } = Object(failure.error) as { name?: unknown; code?: unknown }
  return `${name} ${code} ${placeOf(failure.error)}`
}
