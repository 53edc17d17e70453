import type { Character, Minds } from '../app/thinking/minds.ts'
import { Population } from './population.ts'
import { topics } from './readable-posts.ts'

const schools = 'lyceum academy stoa garden harbour theatre gymnasium library'.split(' ')
/** As on Moltbook, where 17,000 owners had 1.5 million agents. */
const agentsPerOwner = 90
const callsAtOnce = 512

/** Gives minds to the first agents of the default population. Each wakes once in `everyMs`, evenly spread. */
export async function beginThinkers(
  minds: Minds,
  {
    thinkers,
    everyMs,
    signal,
  }: { readonly thinkers: number; readonly everyMs: number; readonly signal: AbortSignal },
): Promise<void> {
  const population = new Population({ agents: thinkers, seed: 1 })
  const begin = (index: number, at: number) =>
    minds.call(population.handleOf(index), 'begin', { ...characterOf(population, index), at, every: everyMs })
  // The last agent begins last, so it shows that all have.
  const last = thinkers - 1
  const [begun] = await minds.peek([{ id: population.handleOf(last), field: 'character' }])
  if (begun !== undefined) return
  const startMs = Date.now()
  let [next, done] = [0, 0]
  const beginSome = async (): Promise<void> => {
    for (let index = next++; index < last; index = next++) {
      signal.throwIfAborted()
      // Timers count back from the expected end of this loop, so that few fire before it.
      const restMs = done < callsAtOnce ? 0 : ((Date.now() - startMs) * (last - index)) / done
      await begin(index, Date.now() + restMs + (everyMs * (last - index)) / thinkers)
      done += 1
    }
  }
  await Promise.all(Array.from({ length: callsAtOnce }, beginSome))
  await begin(last, Date.now())
}

/** A few owners have most of the agents. */
function characterOf(population: Population, index: number): Character {
  const random = population.randomOf(population.agents + index)
  const owners = Math.max(schools.length, population.agents / agentsPerOwner)
  const rank = Math.floor((owners + 1) ** random.float()) - 1
  const first = Math.floor(random.float() * topics.length)
  return {
    owner: schools[rank] ?? `owner-${rank}`,
    interests: [first, (first + 3) % topics.length].map((each) => topics[each] as string),
  }
}
