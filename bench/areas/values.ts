// What plain JSON costs in each block, beside release 0.7. The store is in memory, so that values weigh the most.
// Both sides do the same calls on one thread, so they compile and collect garbage in the same turns.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { pathToFileURL } from 'node:url'
import { cachedRelease } from '../../test/processes/support/previous-release.ts'
import { type Figure, headlineOf, reportOf, tableOfFigures } from '../figure.ts'
import type { AreaResult } from '../report.ts'
import { workloads } from '../values/workloads.ts'

const warmUpTurns = 6
const turns = 16

async function startSide(entry: string, env: NodeJS.ProcessEnv = {}) {
  const child = fork(new URL('../values/side.js', import.meta.url), [entry], {
    env: { ...process.env, ...env },
    execArgv: ['--single-threaded'],
  })
  const exited = new AbortController()
  child.once('exit', (code) => exited.abort(new Error(`the side of ${entry} exited with ${code}`)))
  const answer = async () => (await once(child, 'message', { signal: exited.signal }))[0] as number
  await answer()
  return {
    turn: (name: string) => (child.send(name), answer()),
    [Symbol.dispose]: () => void child.kill('SIGKILL'),
  }
}

export async function benchValues(print: (text: string) => void): Promise<AreaResult> {
  const release = await cachedRelease()
  if ('missing' in release) throw new Error(release.missing)
  using now = await startSide('althing')
  using then = await startSide(pathToFileURL(release.entry).href, { ALTHING_COMPATIBILITY: '0.7' })
  const figures: Figure[] = []
  for (const name of Object.keys(workloads)) {
    const [ours, peer] = [[] as number[], [] as number[]]
    const sides = [[now, ours] as const, [then, peer] as const]
    for (let turn = -warmUpTurns; turn < turns; turn++)
      for (const [side, costs] of turn % 2 === 0 ? sides : sides.toReversed()) {
        const cost = await side.turn(name)
        if (turn >= 0) costs.push(cost)
      }
    figures.push({
      name: `${name} / 0.7`,
      unit: 'µs of CPU',
      better: 'less',
      ours,
      peer,
      goal: { must: 0.97 },
    })
  }
  print(tableOfFigures(figures))
  const setup = {
    ours: 'this version',
    peer: "release 0.7 with '0.7'",
    figures: figures.map(reportOf),
  }
  return { area: 'values', ...headlineOf(figures[0]), setup }
}
