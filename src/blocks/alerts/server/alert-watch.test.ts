import { createHmac } from 'node:crypto'
import { expect, test } from 'vitest'
import type { HttpProbe } from '../../../core/contracts/world.ts'
import { ConfigService } from '../../config/config.ts'
import type { OperationContext } from '../../../core/block/operation.ts'
import { type App, eventually, keysUnder, sleep, withBed } from '../../../core/block/test-bed.test-support.ts'
import { answerHttp } from '../../../testing/world/probe-port.ts'
import { operations } from './alert-operations.ts'
import { AlertWatch } from './alert-watch.ts'
import type { Sample } from '../../../core/metrics/metric-table.ts'

const rule = {
  name: 'Heat',
  severity: 'page',
  summary: '{room} burns',
  metric: 'heat',
  by: ['room'],
  above: 30,
}
const signed = { author: 'ada' }

interface Told {
  readonly text: string
  readonly cluster: string
  readonly alerts: readonly { readonly rule: string; readonly state: string }[]
}

const up = (node: number): Sample => ({ name: 'up', value: 1, labels: { node: String(node) } })

/** Two nodes, a webhook that can fail, and what both nodes measure. */
class Cluster {
  readonly requests: HttpProbe[] = []
  readonly heat = new Map<string, number>()
  leader = 1
  status = 200
  readonly #app: App
  readonly #watches: readonly AlertWatch[]

  constructor(app: App) {
    this.#app = app
    this.#watches = [1, 2].map(
      (node) =>
        new AlertWatch({
          ...app,
          clusterId: 'test',
          node,
          leader: () => this.leader,
          samples: async (names) =>
            names.length === 0
              ? [up(1), up(2)]
              : [...this.heat].map(
                  ([room, value]): Sample => ({ name: 'heat', value, labels: { node: '1', room } }),
                ),
          everyMs: 1_000,
        }),
    )
  }

  async listen(): Promise<void> {
    await answerHttp(this.#app.world, 'app:80', (request) => {
      this.requests.push(request)
      return { status: this.status, text: '' }
    })
  }

  get told(): Told[] {
    return this.requests.map(({ body = '' }) => JSON.parse(body) as Told)
  }

  get texts(): string[] {
    return this.told.map(({ text }) => text)
  }

  async close(): Promise<void> {
    await Promise.all(this.#watches.map((watch) => watch.close()))
  }
}

function withCluster(
  body: (cluster: Cluster, app: App, config: ConfigService) => Promise<void>,
): Promise<void> {
  return withBed(async (app) => {
    const cluster = new Cluster(app)
    const config = new ConfigService(app)
    await cluster.listen()
    try {
      await body(cluster, app, config)
    } finally {
      await cluster.close()
      await config.close()
    }
  })
}

function contextOf({ store, world }: App): OperationContext {
  return { store, world, signer: (given: string | undefined) => given } as OperationContext
}

const firing = 'PAGE Heat: attic burns'
const ended = 'ENDED Heat: attic burns'

test('the webhook is told once, with a signature, whoever leads', () =>
  withCluster(async (cluster, { world }, config) => {
    const secret = 'a secret of some length'
    await config.set('alerts', { rules: [rule], webhook: 'http://app/hook', secret }, signed)
    cluster.heat.set('attic', 40)
    await eventually(world, () => expect(cluster.texts).toEqual([firing]))
    const { headers = {}, body = '', method, url } = cluster.requests[0] as HttpProbe
    expect([method, url]).toEqual(['POST', 'http://app/hook'])
    const text = `${headers['webhook-id']}.${headers['webhook-timestamp']}.${body}`
    expect(headers['webhook-signature']).toBe(
      `v1,${createHmac('sha256', secret).update(text).digest('base64')}`,
    )
    expect(cluster.told[0]).toMatchObject({ cluster: 'test', alerts: [{ rule: 'Heat', state: 'firing' }] })
    cluster.leader = 2
    await sleep(world, 10_000)
    expect(cluster.texts).toEqual([firing])
    cluster.heat.set('attic', 20)
    await sleep(world, 70_000)
    expect(cluster.texts).toEqual([firing, ended])
  }))

test('a webhook that fails is told later, with the same id', () =>
  withCluster(async (cluster, { world }, config) => {
    await config.set('alerts', { rules: [rule], webhook: 'http://app/hook' }, signed)
    cluster.status = 500
    cluster.heat.set('attic', 40)
    await sleep(world, 60_000)
    const tries = cluster.requests.length
    // Each pause is twice as long.
    expect(tries).toBeGreaterThan(2)
    expect(tries).toBeLessThan(10)
    cluster.status = 204
    await sleep(world, 120_000)
    expect(cluster.requests).toHaveLength(tries + 1)
    expect(new Set(cluster.requests.map(({ headers }) => headers?.['webhook-id'])).size).toBe(1)
  }))

test('a webhook that fails is asked again after 1, 2, 4 … and at most 30 rounds', () =>
  withCluster(async (cluster, { world }, config) => {
    await config.set('alerts', { rules: [rule], webhook: 'http://app/hook' }, signed)
    cluster.status = 500
    cluster.heat.set('attic', 40)
    await sleep(world, 120_000)
    // Each round is a second, and a little more for its calls.
    const seconds = cluster.requests.map(({ headers }) => Number(headers?.['webhook-timestamp']))
    for (const [i, rounds] of [1, 3, 7, 15, 31, 61, 91].entries())
      expect((seconds[i + 1] ?? 0) - (seconds[0] ?? 0)).toSatisfy((s) => s >= rounds && s < rounds * 1.1 + 1)
  }))

test('an alert that came and went is told when the webhook is back', () =>
  withCluster(async (cluster, { world }, config) => {
    await config.set('alerts', { rules: [rule], webhook: 'http://app/hook' }, signed)
    cluster.status = 500
    cluster.heat.set('attic', 40)
    await sleep(world, 10_000)
    cluster.heat.set('attic', 20)
    await sleep(world, 120_000)
    cluster.status = 200
    const failed = cluster.requests.length
    await sleep(world, 40_000)
    expect(cluster.texts.slice(failed)).toEqual([ended])
  }))

test('an operator silences what is known, for a while', () =>
  withCluster(async (cluster, app, config) => {
    const { world } = app
    const context = contextOf(app)
    await config.set('alerts', { rules: [rule], webhook: 'http://app/hook' }, signed)
    const silence = { name: 'Heat', for: '2m', reason: 'a new stove', by: 'ada' }
    const { id } = await operations.silence.run(context, { ...silence, labels: 'room=attic' }, {})
    cluster.heat.set('attic', 40).set('cellar', 50)
    await eventually(world, () => expect(cluster.texts).toEqual(['PAGE Heat: cellar burns']))
    const { alerts, silences } = await operations.list.run(context, {}, {})
    expect(alerts.map(({ labels, isSilenced }) => [labels['room'], isSilenced]).toSorted()).toEqual([
      ['attic', true],
      ['cellar', false],
    ])
    expect(silences).toMatchObject([{ id, reason: 'a new stove' }])
    await sleep(world, 125_000)
    expect(cluster.texts).toEqual(['PAGE Heat: cellar burns', firing])
    await expect(operations.unsilence.run(context, { id: 'x' }, {})).rejects.toMatchObject({
      code: 'not-found',
    })
    await operations.unsilence.run(context, { id }, {})
  }))

test('what came and went in a silence is not told afterwards', () =>
  withCluster(async (cluster, app, config) => {
    const { world } = app
    await config.set('alerts', { rules: [rule], webhook: 'http://app/hook' }, signed)
    const silence = { name: '*', for: '5m', reason: 'moving house', by: 'ada', labels: undefined }
    await operations.silence.run(contextOf(app), silence, {})
    cluster.heat.set('attic', 40)
    await sleep(world, 10_000)
    cluster.heat.set('attic', 20)
    await sleep(world, 600_000)
    expect(cluster.requests).toEqual([])
  }))

test('one node tells that there is no leader, though nothing can be stored then', () =>
  withCluster(async (cluster, { world }, config) => {
    await config.set('alerts', { webhook: 'http://app/hook' }, signed)
    await sleep(world, 5_000)
    cluster.leader = 0
    await sleep(world, 20_000)
    expect(cluster.requests).toEqual([])
    await sleep(world, 60_000)
    expect(cluster.texts).toEqual([
      'PAGE AlthingNoLeader: node 1 sees no leader, so it cannot accept writes (docs/operations/runbook.md#althingnoleader)',
    ])
    cluster.leader = 2
    await sleep(world, 5_000)
    expect(cluster.texts.slice(1)).toEqual([
      'ENDED AlthingNoLeader: node 1 sees no leader, so it cannot accept writes',
    ])
  }))

test('without any set-up there are ready-made rules, and nothing is written while all is well', () =>
  withCluster(async (_, app) => {
    const { store, world } = app
    await sleep(world, 5_000)
    const rules = await operations.rules.run(contextOf(app), {}, {})
    expect(rules.map(({ name }) => name)).toContain('AlthingReplicasDiffer')
    expect(await keysUnder(store, '/althing/')).toEqual([])
  }))

test('rules that make no sense are reported, and refused once the form is known', () =>
  withCluster(async (_, app, config) => {
    const { world } = app
    const wrong = { ...rule, name: 'Wrong', for: 'soon' }
    await config.set('alerts', { rules: [wrong], off: ['AlthingNoBackup'] }, signed)
    const { problems } = await operations.list.run(contextOf(app), {}, {})
    expect(problems).toEqual([expect.stringContaining('Wrong.for')])
    const rules = await operations.rules.run(contextOf(app), {}, {})
    expect(rules.map(({ name }) => name)).not.toContain('AlthingNoBackup')
    await eventually(world, async () => expect((await config.get('alerts')).schema).toBeDefined())
    const bad = config.set('alerts', { rules: [{ ...rule, above: 'much' }] }, signed)
    await expect(bad).rejects.toMatchObject({ code: 'invalid-argument' })
  }))

test.each([
  [{ name: 'Nothing' }, 'name'],
  [{ for: '31d' }, 'for'],
  [{ labels: 'attic' }, 'labels'],
])('a silence of %j is refused', (change, field) =>
  withBed(async (app) => {
    const silence = {
      name: 'AlthingProblem',
      for: '1h',
      reason: 'x',
      by: 'ada',
      labels: undefined,
      ...change,
    }
    const silenced = Promise.resolve().then(() => operations.silence.run(contextOf(app), silence, {}))
    await expect(silenced).rejects.toMatchObject({ code: 'invalid-argument', details: { field } })
  }),
)
