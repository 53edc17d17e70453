// Checks generated workflows against a ledger. `--build` names another built checkout, such as the previous release.
// `--beside` adds a worker of such a checkout, as in a rolling deploy. Its own faults then show up too.
// `--postgres` keeps the runs in the tables of a real server. With `--upgrade`, they move there during each program.
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { wholeNumber } from '../../src/core/contracts/whole-number.ts'
import { type Build, runProgram, variantOf } from './run-program.ts'

const { values } = parseArgs({
  options: {
    programs: { type: 'string', default: '10000' },
    seed: { type: 'string', default: '1' },
    build: { type: 'string', default: '.' },
    beside: { type: 'string' },
    postgres: { type: 'boolean' },
    upgrade: { type: 'boolean' },
  },
})
const programs = wholeNumber('--programs', Number(values.programs), 1, 1e9)
const first = wholeNumber('--seed', Number(values.seed), 0, 1e15)
async function buildIn(checkout: string): Promise<Build> {
  const load = (entry: string): Promise<object> =>
    import(pathToFileURL(resolve(checkout, `dist/src/${entry}/index.js`)).href)
  return {
    ...(await load('engines')),
    ...(await load('blocks/transactions')),
    isPrevious: checkout !== '.',
  } as Build
}

const build = await buildIn(values.build)
const previous = values.beside === undefined ? undefined : await buildIn(values.beside)
if (values.upgrade && !values.postgres) throw new Error('--upgrade needs --postgres')
if (values.postgres && (build.isPrevious || previous)) throw new Error('--postgres takes no other checkout')
const postgres = values.postgres
  ? await (await import('./postgres-place.ts')).PostgresPlace.start()
  : undefined
const replay = `${postgres ? '--postgres ' : ''}${values.upgrade ? '--upgrade ' : ''}--programs 1`

// Stack traces are a large part of the cost.
if (programs > 1) Error.stackTraceLimit = 0
const faults = new Map<string, { readonly seeds: Set<number>; readonly detail: string }>()
let [runs, crashes] = [0, 0]
for (let seed = first; seed < first + programs; seed++) {
  const variant = { ...variantOf(seed), previous, postgres, upgrades: values.upgrade }
  const { program, ledger } = await runProgram(build, seed, variant).catch((cause: unknown) =>
    Promise.reject(new Error(`seed ${seed} failed`, { cause })),
  )
  runs += ledger.runs.size
  crashes += ledger.crashes
  for (const { rule, detail } of ledger.violations) {
    if (!faults.has(rule)) faults.set(rule, { seeds: new Set(), detail })
    faults.get(rule)?.seeds.add(seed)
  }
  if (programs > 1) continue
  console.log(JSON.stringify(program), [...ledger.actions, ...ledger.troubles])
  for (const { end } of ledger.runs.values())
    console.log(
      JSON.stringify(end, (key, value: unknown) =>
        ['stack', 'result', 'replay'].includes(key) ? undefined : value,
      ),
    )
}
await postgres?.stop()
for (const [rule, { seeds, detail }] of faults)
  console.log(`broken in ${seeds.size}: ${rule}\n  ${detail}\n  replay: ${replay} --seed ${[...seeds][0]}`)
console.log(`${programs} programs, ${runs} workflow runs, ${crashes} crashes, ${faults.size} rules broken`)
process.exitCode = faults.size === 0 ? 0 : 1
