// `npm run mutations`: plants known mistakes one by one into a copy of the product, and sees whether each is found.
import { parseArgs } from 'node:util'
import { killAllChildren } from '../processes/support/child.ts'
import { removeScratchFolders } from '../processes/support/scratch-folder.ts'
import { type Hunt, Hunter } from './hunt.ts'
import type { Mutation } from './mutation.ts'
import { mutations } from './mutations.ts'
import { SourceCopy } from './plant.ts'
import { sample } from './sample.ts'
import { isFound, verdictOf } from './verdict.ts'

const usage = `npm run mutations [-- OPTIONS]

  --quick          only those that the simulator finds soon
  --sample         only a sample from all blocks, hunted by the tests that CI runs
  --only NAMES     only those whose name contains one of these (with commas)
  --seeds N        of the simulator, for each (default 2000)
  --jobs N         so many at a time (default 2)

Exit code 1 when a mistake was not found within the seeds, or by none of the invariants or tests named.
A test or seed that fails without the mistake has not found it.
`

const { values: options } = parseArgs({
  options: {
    quick: { type: 'boolean', default: false },
    sample: { type: 'boolean', default: false },
    only: { type: 'string', default: '' },
    seeds: { type: 'string', default: '2000' },
    jobs: { type: 'string', default: '2' },
    help: { type: 'boolean', default: false },
  },
})

function countFrom(name: string, text: string): number {
  const count = Number(text)
  if (Number.isInteger(count) && count > 0) return count
  throw new Error(`--${name} is ${text}, but must be a whole number above 0`)
}

function chosen(): readonly Mutation[] {
  const parts = options.only.split(',')
  const named = (options.sample ? sample : mutations).filter(({ name }) =>
    parts.some((part) => name.includes(part)),
  )
  const found = options.quick ? named.filter(({ quick }) => quick === true) : named
  if (found.length === 0) throw new Error(`no mistake is chosen by --only ${options.only}`)
  return found
}

/** A hunt that gives no answer is reported and left out, and the others go on. */
async function huntAll(all: readonly Mutation[], maxSeeds: number, jobs: number): Promise<readonly Hunt[]> {
  const hunts: Hunt[] = []
  const rest = all.values()
  const work = async (): Promise<void> => {
    const hunter = new Hunter(new SourceCopy(), { maxSeeds, level: options.sample ? 'ci' : 'long' })
    for (const mutation of rest) {
      try {
        const each = await hunter.hunt(mutation)
        hunts.push(each)
        const found = `${mutation.name.padEnd(41)} ${verdictOf(each).padEnd(27)} `
        process.stdout.write(`${found}${each.seeds} seeds, ${each.seconds.toFixed(1)} s\n`)
      } catch (error) {
        process.stderr.write(`${(error as Error).message}\n`)
      }
    }
  }
  await Promise.all(Array.from({ length: jobs }, work))
  return hunts
}

async function main(): Promise<number> {
  const maxSeeds = countFrom('seeds', options.seeds)
  const all = chosen()
  const hunts = await huntAll(all, maxSeeds, countFrom('jobs', options.jobs))
  const found = hunts.filter(isFound).length
  const how = options.sample ? 'by the tests of CI' : `within ${maxSeeds} seeds`
  process.stdout.write(`${found} of ${all.length} mistakes found ${how}\n`)
  return found === all.length ? 0 : 1
}

process.once('SIGINT', () => process.exit(130))
process.once('SIGTERM', () => process.exit(143))

try {
  if (options.help) process.stdout.write(usage)
  else process.exitCode = await main()
} catch (error) {
  process.stderr.write(`${(error as Error).message}\n`)
  process.exitCode = 1
} finally {
  await killAllChildren()
  removeScratchFolders()
}
