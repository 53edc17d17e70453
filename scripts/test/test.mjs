// `npm test`, `CI=true npm test` and `npm run test:long`: the three levels of docs/internals/development.md.
// With `-- PART...`, only those suites run. The static checks are the part `checks`.
// With `--servers`, missing servers are installed while the checks run.
import { checks } from '../check/checks.mjs'
import { build, install } from '../prepare.mjs'
import { capture, during } from '../run.mjs'
import { longPrograms, missingOf, missingText, programs, provide } from '../install/servers.mjs'
import { lanes, suites } from './suites.mjs'
import { TestRun } from './test-run.mjs'

const given = process.argv.slice(2)
const chosen = given.filter((each) => !['--long', '--servers'].includes(each))
const usualLevel = process.env.CI === 'true' ? 'ci' : 'quick'
const level = given.includes('--long') ? 'long' : usualLevel
const tests = new TestRun(level)

const leftOut = {
  quick:
    'type-aware lint, the types of browser code, slower unit tests, outside servers, most killed processes, the browser, the installed package (CI=true npm test), and the long tests',
  ci: 'many seeds, fuzzing, mutants, soaks and the full matrix of engines (npm run test:long)',
}

const check = ({ name, run, runQuickly = run }) =>
  tests.check(name, () => during(name, level === 'quick' ? runQuickly : run))

const script = (name, file, ...args) => ({
  name,
  run: () =>
    check({ name, run: () => capture(process.execPath, [`scripts/long-tests/${file}.mjs`, ...args]) }),
})

const longParts = [
  script('releases', 'releases'),
  script('fuzz', 'fuzz'),
  script('seeds', 'seeds', '--minutes', '30'),
  script('mutants-in-ci', 'mutations', '--sample'),
  script('mutants', 'mutations'),
  script('soak', 'soak'),
  script('hosts-soak', 'soak', '--hosts', '--minutes', '30'),
]

const suiteNamed = (name) => suites.find((suite) => suite.name === name)
const partOf = (name) => ({ name, run: () => tests.suite(suiteNamed(name)) })
const isChosen = ({ name }) => chosen.length === 0 || chosen.includes(name)

const plan = lanes[level].map((lane) => [...lane.map(partOf), ...(level === 'long' ? longParts : [])])

async function inTurn(parts) {
  for (const { run } of parts) await run()
}

async function requireServers() {
  const wanted = level === 'long' ? [...programs, ...longPrograms] : programs
  const missing = given.includes('--servers') ? await provide(wanted) : missingOf(wanted)
  if (missing.length > 0) throw new Error(missingText(missing))
}

async function passInTurn(some) {
  for (const each of some) if (!(await check(each))) return false
  return true
}

const allPass = async (results) => (await Promise.all(results)).every(Boolean)

/** Stops at the first step that fails: a type error is reported before the tests. */
async function checkAndBuild() {
  const wanted = isChosen({ name: 'checks' }) ? checks : []
  const ofSources = wanted.filter(({ needsBuild }) => !needsBuild)
  if (!(await tests.check('install', install))) return false
  if (level === 'quick') return (await passInTurn(ofSources)) && (await tests.check('build', build))
  // Each of these steps leaves a core idle for much of its time.
  const ofBuild = wanted.filter(({ needsBuild }) => needsBuild)
  const built = tests.check('build', build).then((isBuilt) => isBuilt && passInTurn(ofBuild))
  return await allPass([passInTurn(ofSources), built])
}

async function prepare() {
  if (level === 'quick') return await checkAndBuild()
  const servers = tests.check('servers', requireServers)
  if (given.includes('--servers')) return await allPass([servers, checkAndBuild()])
  return (await servers) && (await checkAndBuild())
}

const names = ['checks', ...plan.flat().map(({ name }) => name)]
const unknown = chosen.find((name) => !names.includes(name))
if (unknown !== undefined) {
  process.stderr.write(
    `This level has no part ${unknown}. It has: ${names.join(', ')}. To run one file: npm run test:unit -- FILE\n`,
  )
  process.exit(2)
}
process.once('SIGINT', () => process.exit(130))
if (await prepare()) {
  await Promise.all(plan.map((lane) => inTurn(lane.filter(isChosen))))
  const isWhole = chosen.length === 0
  process.exitCode = tests.finish(isWhole ? leftOut[level] : `all but ${chosen.join(', ')}`, { isWhole })
} else process.exitCode = tests.finish('all tests, because a check failed')
