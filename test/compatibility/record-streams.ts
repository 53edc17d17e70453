import { eventually } from '../processes/support/eventually.ts'
import { scratchFolder } from '../processes/support/scratch-folder.ts'
import type { Release } from './release.ts'
import { packFolder, store } from './stored-data.ts'
import { publishTimed, runOperators } from './stream-contents.ts'

/** Stores a folder with a stream job in the middle of its work, and a savepoint of it. */
export async function recordStreams({ main, name }: Pick<Release, 'main' | 'name'>): Promise<void> {
  const folder = scratchFolder('streams')
  const althing = await main.open(`file:${folder}`)
  await publishTimed(althing, 'prices', [['old', 100]])
  await publishTimed(althing, 'clicks', [
    ['first', 110],
    ['second', 120],
  ])
  const job = await runOperators(althing, 'operators', {}, true)
  await eventually('both clicks are taken', async () => {
    const { stages } = await althing.streams.describe('operators')
    return stages.every((stage) => stage.totals.eventsIn >= (stage.name === 'from:prices' ? 1 : 2))
  })
  await althing.streams.savepoint('operators', 'kept')
  await publishTimed(althing, 'clicks', [['unread', 130]])
  await job.done.catch(() => {})
  await althing.close()
  store(`streams/${name}.json.gz`, packFolder(folder))
}
