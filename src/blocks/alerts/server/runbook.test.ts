import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { simulate } from '../../../core/block/test-bed.test-support.ts'
import type { HttpProbe, World } from '../../../core/contracts/world.ts'
import { formatOverview } from './alert-operations.ts'
import { notifyWebhook } from './alert-webhook.ts'
import { runbookOf } from './ready-rules.ts'

const read = (file: string) => readFileSync(new URL(`../../../../docs/${file}`, import.meta.url), 'utf8')
const runbook = 'docs/operations/runbook.md#althingnoleader'
const alerts = ['AlthingNoLeader', 'Own'].map(
  (rule) => ({ rule, labels: {}, severity: 'page', summary: 'down', state: 'firing', sinceMs: 0 }) as const,
)

test('each built-in alert has a runbook entry, and its Prometheus rule links to it', () => {
  const rules = read('examples/alerts.yml')
  const names = rules.match(/(?<=- alert: )\w+/g) ?? []
  expect(
    read('operations/runbook.md')
      .match(/(?<=^## )\w+$/gm)
      ?.toSorted(),
  ).toEqual(names.toSorted())
  expect(rules.match(/(?<=runbook_url: ')[^']+/g)).toEqual(
    names.map((name) => `docs/operations/runbook.md#${name.toLowerCase()}`),
  )
})

test('the webhook links built-in alerts to the runbook, and no others', () =>
  simulate(async ({ world: { clock } }) => {
    const sent: unknown[] = []
    const http = async ({ body }: HttpProbe) => {
      sent.push(JSON.parse(String(body)))
      return { status: 200 }
    }
    await notifyWebhook(
      { clock, probes: { http } } as unknown as World,
      { url: 'http://127.0.0.1/' },
      'test',
      alerts,
    )
    const text = `PAGE AlthingNoLeader: down (${runbook})\nPAGE Own: down`
    expect(sent).toEqual([{ cluster: 'test', text, alerts: [{ ...alerts[0], runbook }, alerts[1]] }])
  }))

test('the command prints the runbook once for each firing rule', () => {
  const shown = [...alerts, ...alerts].map((each) => ({
    ...each,
    isSilenced: false,
    runbook: runbookOf(each.rule),
  }))
  expect(formatOverview({ alerts: shown, silences: [], problems: [] }, 0).match(/^runbook.*/gm)).toEqual([
    `runbook: ${runbook}`,
  ])
})
