import { parseArgs } from 'node:util'
import { isAlthingError, open } from './althing.ts'
import { Corpus } from './load/corpus.ts'
import { Flags } from './flags.ts'
import { agentsMax, Population } from './load/population.ts'
import { PopulationWriter } from './load/population-writer.ts'
import { readablePosts } from './load/readable-posts.ts'

const flags = new Flags(`Writes Agora's agents straight into the store. Run it while no worker runs.

  --store URL   where the store is, such as althing://127.0.0.1:7400 (or $AGORA_STORE)
  --agents N    1..${agentsMax}, default 1000
  --seed N      default 1; give the load the same
  --readable    posts are sentences for people; default: made-up words, as in the benchmarks
`)

const values = flags.read(() =>
  parseArgs({
    options: {
      store: { type: 'string', default: process.env['AGORA_STORE'] ?? '' },
      agents: { type: 'string', default: '1000' },
      seed: { type: 'string', default: '1' },
      readable: { type: 'boolean', default: false },
      help: { type: 'boolean', default: false },
    },
  }),
)
if (values.store === '') flags.fail('--store is missing')
const agents = flags.whole('agents', values.agents, 1, agentsMax)
const seed = flags.whole('seed', values.seed, 0, 2 ** 32 - 1)

const say = (event: string, fields: object): void => {
  process.stdout.write(`${JSON.stringify({ event, ...fields })}\n`)
}
const begunMs = performance.now()
let toldMs = begunMs
try {
  const althing = await open(values.store)
  const types = await althing.actors.overview().catch(unlessDenied)
  const homes = types.find(({ name }) => name === 'agora')?.homes ?? []
  const writer = new PopulationWriter({
    store: althing.raw,
    isSpread: homes.some(({ name }) => name !== 'main'),
    corpus: new Corpus(values.readable ? readablePosts() : undefined),
    onProgress: (done) => {
      if (performance.now() - toldMs < 5_000) return
      toldMs = performance.now()
      say('progress', { agents, done })
    },
  })
  const written = await writer.fill(agents, (size) => new Population({ agents: size, seed }))
  await althing.close()
  say('populated', { agents, written, seconds: Math.round(performance.now() - begunMs) / 1_000 })
  process.exit(0)
} catch (error) {
  process.stderr.write(`althing: ${(error as Error).message}\n`)
  process.exit(1)
}

/** Populating needs access only to `/agora/`. */
function unlessDenied(error: unknown): [] {
  if (isAlthingError(error, 'permission-denied')) return []
  throw error
}
