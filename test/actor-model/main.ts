// Checks generated actor programs against a ledger. `--build` names another built checkout.
import { resolve } from 'node:path'
import { pathToFileURL } from 'node:url'
import { parseArgs } from 'node:util'
import { wholeNumber } from '../../src/core/contracts/whole-number.ts'
import { type Build, runProgram } from './run-program.ts'

const { values } = parseArgs({
  options: {
    programs: { type: 'string', default: '10000' },
    seed: { type: 'string', default: '1' },
    build: { type: 'string', default: '.' },
  },
})
const programs = wholeNumber('--programs', Number(values.programs), 1, 1e9)
const first = wholeNumber('--seed', Number(values.seed), 0, 1e15)
const build = {} as Build
for (const entry of ['engines', 'blocks/actors', 'testing/world'])
  Object.assign(build, await import(pathToFileURL(resolve(values.build, `dist/src/${entry}/index.js`)).href))

// Stack traces are a large part of the cost.
if (programs > 1) Error.stackTraceLimit = 0
const faults = new Map<string, { readonly seeds: Set<number>; readonly detail: string }>()
let [runs, kills] = [0, 0]
for (let seed = first; seed < first + programs; seed++) {
  const { program, ledger } = await runProgram(build, seed)
  runs += ledger.runs.length
  kills += ledger.killed.size
  for (const { rule, detail } of ledger.violations) {
    if (!faults.has(rule)) faults.set(rule, { seeds: new Set(), detail })
    faults.get(rule)?.seeds.add(seed)
  }
  if (programs > 1) continue
  const shown = ledger.runs.map((run) => ({ ...run, work: run.work.name, effects: run.effects.size }))
  for (const line of [program, ...shown, ledger.stops, [...ledger.replies]]) console.log(JSON.stringify(line))
}
for (const [rule, { seeds, detail }] of faults)
  console.log(`broken in ${seeds.size}: ${rule}\n  ${detail}\n  replay: --programs 1 --seed ${[...seeds][0]}`)
console.log(`${programs} programs, ${runs} method runs, ${kills} kills, ${faults.size} rules broken`)
process.exitCode = faults.size === 0 ? 0 : 1
