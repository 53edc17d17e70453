// The vitest suites, the cheapest first. `npm run test:NAME` runs one of them; test/levels chooses their files.
import { availableParallelism } from 'node:os'
import { inTree } from '../tree.mjs'

/** A test that computes needs a core. Beyond four workers, each spends more time importing than it saves. */
const computing = Math.min(availableParallelism(), 4)
/** A test with real servers waits for half of its time. */
const waiting = Math.min(availableParallelism() + 1, 4)

/** These suites are short, and share the machine with two others in CI. */
const short = Math.max(computing - 1, 1)

export const suites = [
  { name: 'unit', projects: ['unit', 'unit-isolated'], workers: computing },
  { name: 'simulation', workers: computing },
  { name: 'processes', workers: waiting },
  { name: 'conformance', workers: waiting },
  { name: 'recipes', workers: short },
  { name: 'browser', workers: short },
  { name: 'installed', workers: short, usesRegistry: true },
]

/**
 * The order of a level. Its lanes run side by side and never wait for each other. The suites of a lane take turns.
 * Unit tests compute while the tests with real servers wait. They keep the normal priority: some use real sockets and
 * timers, and fail when they are starved.
 */
export const lanes = {
  quick: [['unit'], ['processes', 'simulation']],
  ci: [
    ['unit', 'simulation'],
    ['processes', 'conformance'],
    ['recipes', 'installed', 'browser'],
  ],
  long: [suites.map(({ name }) => name)],
}

/** The arguments for Node.js and the environment that run a suite. */
export function commandOf({ name, projects = [name], workers, usesRegistry }) {
  const env = { ...process.env }
  // Reading extra certificates triples the start-up time of each process, and tests stay on loopback.
  if (!usesRegistry) delete env.NODE_EXTRA_CA_CERTS
  const args = [
    inTree('node_modules/vitest/vitest.mjs'),
    'run',
    ...projects.map((project) => `--project=${project}`),
    `--maxWorkers=${workers}`,
    '--reporter=default',
    '--reporter=./scripts/test/count-reporter.mjs',
  ]
  return { args, env }
}
