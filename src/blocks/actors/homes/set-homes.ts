import { invalidArgument } from '../../../core/contracts/errors.ts'
import { abortedError, pause } from '../../../core/contracts/waiting.ts'
import { type Layout, readLayout } from '../actor-listing.ts'
import type { ActorMoveProgress } from '../actor-types.ts'
import { enrol } from './enrolment.ts'
import { checkedHomeName, type HomesRecord, mainHome, planHomes } from './home-map.ts'
import { Mover, type MoverParts } from './mover.ts'

export interface HomesRequest {
  /** Returns the wanted homes, given those that hold partitions. */
  choose(current: readonly string[]): readonly string[]
  readonly onProgress?: ((progress: ActorMoveProgress) => void) | undefined
  readonly signal: AbortSignal
}

/** Spreads an actor type evenly over the chosen stores ("homes"). After a failure, call it again to continue. */
export async function setHomes(parts: MoverParts, name: string, request: HomesRequest): Promise<void> {
  const { signal, onProgress } = request
  let progress: ActorMoveProgress = { moved: 0, total: 0, keys: 0, status: '' }
  const report = (change: Partial<ActorMoveProgress>): void => {
    progress = { ...progress, ...change }
    onProgress?.(progress)
  }
  const work = async (mover: Mover): Promise<void> => {
    const wanted = chosen(await mover.layout(), request)
    const { of } = await enrol(mover, wanted, (status) => report({ status }))
    const moves = planHomes(of, wanted)
    const total = moves.flatMap(({ partitions }) => partitions).length
    for (const move of moves) {
      report({ total, status: `moving from '${move.from}' to '${move.to}'` })
      await mover.move(move, (keys) => report({ keys: progress.keys + keys }))
      report({ moved: progress.moved + move.partitions.length })
    }
    const homes = (await mover.layout()).homes as HomesRecord
    await mover.save(homes, { ...homes, names: wanted })
  }
  try {
    for (;;) {
      const layout = await readLayout(parts.store, name, { signal })
      if (isDone(layout, chosen(layout, request)) || (await Mover.run(parts, name, signal, work))) return
      report({ status: 'waiting for another move or a backup' })
      await pause(parts.world, 250, signal, true)
    }
  } catch (error) {
    throw signal.aborted ? abortedError(signal) : error
  }
}

function chosen({ homes, partitions }: Layout, request: HomesRequest): string[] {
  const given = request.choose([...new Set(homes?.of ?? [mainHome])])
  if (!Array.isArray(given)) throw invalidArgument('homes', typeof given, 'a list of names')
  const wanted = [...new Set(given.map(checkedHomeName))]
  if (wanted.length > 0 && wanted.length <= partitions) return wanted
  const expected = `from 1 to ${partitions}, the number of partitions`
  throw invalidArgument('the number of homes', wanted.length, expected)
}

function isDone({ homes }: Layout, wanted: readonly string[]): boolean {
  if (homes?.isReady !== true || homes.move !== undefined) return false
  return homes.names.length === wanted.length && planHomes(homes.of, wanted).length === 0
}
