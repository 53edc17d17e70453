// The vitest suites, in the order of their cost. `npm run test:NAME` runs one of them.

const oneAtATime = ['--no-file-parallelism']
/** On two cores vitest would run one file at a time; these wait for much of their time, or are many. */
const twoAtATime = ['--maxWorkers=2']

/** For a second version of Node.js: the tests that could end otherwise there. */
export const unitOfRuntime = ['--project', 'unit-runtime', ...twoAtATime]

/** A few files of a suite. */
const only = (suite, files, leavesOut, more = twoAtATime) => ({
  args: ['--project', suite, ...more, ...files.map((file) => `test/${suite}/${file}.test.ts`)],
  leavesOut,
})

/**
 * `quick` is what `npm test` runs of a suite unless `CI=true`: other arguments, and what they leave out. A suite without it is
 * left out.
 */
export const suites = [
  {
    name: 'unit',
    args: ['--project', 'unit', ...twoAtATime],
    quick: {
      args: ['--project', 'unit-light', ...twoAtATime],
      leavesOut: 'seeds and random inputs by the thousand, and the slowest files',
    },
  },
  {
    name: 'conformance',
    args: ['--project', 'conformance', ...twoAtATime],
    quick: only(
      'conformance',
      ['local', 'cluster', 'etcd', 'nats', 'postgres', 'redis'],
      'all but the store contract on each engine, and its slowest case',
      ['--maxWorkers=4', '-t', '^(?!.*a consumer that does not read)'],
    ),
  },
  {
    name: 'recipes',
    args: ['--project', 'recipes', ...twoAtATime],
  },
  {
    name: 'simulation',
    args: ['--project', 'simulation', ...twoAtATime],
    quick: only('simulation', ['recipes'], 'all but one pass over each block on the embedded engine', [
      '-t',
      'keeps what it promises.* engine .?local',
    ]),
  },
  {
    name: 'processes',
    args: ['--project', 'processes', ...twoAtATime],
    quick: only('processes', ['command-line', 'discovery'], 'all but the command and discovery'),
  },
  {
    name: 'installed',
    args: ['--project', 'installed'],
  },
  {
    name: 'browser',
    args: ['--project', 'browser', ...oneAtATime],
    quick: only('browser', ['sign-in'], 'all but signing in'),
  },
]

/** The programs of servers.mjs that the quick run uses. It installs no others. */
export const quickPrograms = ['etcd', 'nats-server', 'postgres', 'redis-server', 'chromium']

/**
 * The order of a whole run. The suites of one group in `front` run at the same time: they have one worker each, or mostly wait for servers
 * and for leases to end. Those `behind` run in virtual time, so they can make do with the processor time that the others leave.
 */
export function wholeRun() {
  const named = (...names) => suites.filter(({ name }) => names.includes(name))
  const ofUnit = (name, project) => ({ name, args: ['--project', project, ...twoAtATime] })
  const together = [
    ['installed', 'browser'],
    ['conformance', 'recipes'],
  ]
  const placed = ['unit', 'simulation', ...together.flat()]
  const alone = suites.filter(({ name }) => !placed.includes(name))
  return {
    front: [
      [ofUnit('unit', 'unit-rest')],
      ...alone.map((suite) => [suite]),
      ...together.map((names) => named(...names)),
    ],
    behind: [ofUnit('unit, seeds', 'unit-seeds'), ...named('simulation')],
  }
}
