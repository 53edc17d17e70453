// What `npm start` runs must not worry a newcomer: the console, the doctor, the alerts and the workers stay quiet.
import { afterEach, expect, test } from 'vitest'
import type { LiveSnapshot } from '../../src/programs/http/live/live-snapshot.ts'
import { Child } from './support/child.ts'
import { eventually, pause } from './support/eventually.ts'
import { removeScratchFolders, scratchFolder } from './support/scratch-folder.ts'

const watchMs = 1_000 * Number(process.env['ALTHING_TEST_QUIET_SECONDS'] ?? 600)
const startMs = 300_000

afterEach(removeScratchFolders)

test.each([
  ['idle', ['--agents', '2', '--pause', '1h']],
  ['at its default load', []],
])(
  'the demo raises no alarm in ten minutes, %s',
  { tags: 'long', timeout: watchMs + 2 * startMs },
  async (_, flags) => {
    const demo = Child.command(['demo', ...flags, '--data', scratchFolder('quiet')])
    try {
      const url = await eventually(
        'the demo runs',
        () => /^Console +(\S+)/m.exec(demo.lines.join('\n'))?.[1],
        startMs,
      )
      const raised = new Map<string, number>()
      for (const sinceMs = performance.now(); performance.now() - sinceMs < watchMs; await pause(1_000)) {
        for (const alarm of await alarmsAt(`${url}api/v1`))
          if (!raised.has(alarm)) raised.set(alarm, Math.round((performance.now() - sinceMs) / 1_000))
      }
      expect([...raised].map(([alarm, seconds]) => `after ${seconds} s: ${alarm}`)).toEqual([])
    } finally {
      demo.signal('SIGINT')
      await demo.ended
    }
  },
)

/** Pending alerts count too: the console lists them, and they include the alarms of workers. */
async function alarmsAt(api: string): Promise<string[]> {
  const { findings, problems, gateway, staleServices } = await snapshotAt(api)
  const { alerts } = (await (await fetch(`${api}/alerts`)).json()) as { alerts: { summary: string }[] }
  return [
    ...findings.map(({ message }) => message),
    ...Object.values(problems),
    ...(gateway?.some(({ stats }) => stats === null) === true ? ['a gateway is silent'] : []),
    ...(staleServices === null ? [] : ['the services are stale']),
    ...alerts.map(({ summary }) => summary),
  ]
}

async function snapshotAt(api: string): Promise<LiveSnapshot> {
  const { body } = await fetch(`${api}/live`)
  let text = ''
  for await (const chunk of body?.pipeThrough(new TextDecoderStream()) ?? []) {
    text += chunk
    const data = /^data: (.+)\n/m.exec(text)?.[1]
    if (data !== undefined) return JSON.parse(data) as LiveSnapshot
  }
  throw new Error(`the console got no snapshot: ${text}`)
}
