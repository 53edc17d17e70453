import { expect, test } from 'vitest'
import type { World } from '../../../core/contracts/world.ts'
import type { ClusterNode } from '../../../cluster/node/cluster-node.ts'
import { eventually, GrowingCluster } from '../../../cluster/node/growing-cluster.test-support.ts'
import { toOtlpLogs } from '../otlp/otlp-logs.ts'
import { logs } from '../otlp/otlp-messages.ts'
import { CounterTotals } from '../counters/counter-totals.ts'
import type { Span } from '../tracing/span.ts'
import { LogStore } from './logs/log-store.ts'
import { NodeTelemetry } from './node-telemetry.ts'

const ids = Array.from({ length: 60 }, (_, i) => (i + 1).toString(16).padStart(32, '0'))
const span = (traceId: string, spanId: string, more: Partial<Span> = {}): Span => ({
  traceId,
  spanId,
  name: 'work',
  kind: 'internal',
  service: 'shop',
  instance: 'a',
  startMs: Number.parseInt(traceId, 16),
  durationMs: 1,
  attributes: {},
  links: [],
  ...more,
})

async function withTelemetry(
  body: (world: World, nodes: readonly NodeTelemetry[], cluster: GrowingCluster) => Promise<void>,
  onChosen: (node: number, traceId: string) => void = () => {},
): Promise<void> {
  const worlds = new Map<number, World>()
  const cluster = new GrowingCluster(7, 3, {}, (id, world) => {
    worlds.set(id, world)
    return world
  })
  await cluster.client(async (world) => {
    const isWhole = (): boolean =>
      cluster.running.length === 3 &&
      cluster.running.every((node) => node.status().members.every(({ isConnected }) => isConnected))
    await eventually(world, 'all are connected', isWhole)
    const nodes = await Promise.all(
      cluster.running.map((node) =>
        NodeTelemetry.start({
          world: worlds.get(node.id) as World,
          node,
          clusterId: node.status().clusterId,
          logs: new LogStore({ clock: world.clock }),
          figures: new CounterTotals(world.clock, 10),
          onChosen: (traceId) => onChosen(node.id, traceId),
        }),
      ),
    )
    await body(world, nodes, cluster)
  })
}

test('whichever node takes a span, one keeps the trace, and each answers for all', async () => {
  await withTelemetry(async (_, nodes, cluster) => {
    const [a, b, c] = nodes as [NodeTelemetry, NodeTelemetry, NodeTelemetry]
    await a.add(ids.map((id) => span(id, 'root')))
    await b.add(ids.map((id) => span(id, 'inner', { parentId: 'root', error: 'no' })))
    for (const node of nodes) {
      const found = await node.find({ limit: 1_000 })
      expect(found.map(({ traceId }) => traceId)).toEqual(ids.toReversed())
      expect(found.every(({ spans, failed }) => spans === 2 && failed === 1)).toBe(true)
      expect((await node.get(ids[0] as string)).map(({ spanId }) => spanId)).toEqual(['root', 'inner'])
    }
    expect(await c.find({ limit: 5 })).toHaveLength(5)
    const here = await Promise.all(
      cluster.running.map((node) =>
        node.operators.call(['telemetry.find', { question: { limit: 1_000 }, isHere: true }], {
          name: 'test',
          remoteAddress: '',
        }),
      ),
    )
    const sizes = here.map((found) => (found as readonly unknown[]).length)
    expect(sizes.reduce((sum, size) => sum + size, 0)).toBe(ids.length)
    expect(Math.min(...sizes)).toBeGreaterThan(5)
  })
})

test('what a dead node kept is lost, and all else goes on', async () => {
  await withTelemetry(async (world, nodes, cluster) => {
    const [a, b] = nodes as [NodeTelemetry, NodeTelemetry]
    await a.add(ids.map((id) => span(id, 'root')))
    const dead = cluster.running[2]?.id as number
    cluster.processOf(dead).crash()
    const left = await b.find({ limit: 1_000 })
    expect(left.length).toBeGreaterThan(20)
    expect(left.length).toBeLessThan(60)
    await a.add(ids.map((id) => span(id, 'root')))
    expect(await b.find({ limit: 1_000 })).toHaveLength(60)
    await eventually(world, 'the others notice', () =>
      cluster.running.every((node) => node.status().members.some(({ isConnected }) => !isConnected)),
    )
    await b.add([span('f'.repeat(32), 'root')])
    expect(await a.get('f'.repeat(32))).toHaveLength(1)
  })
})

test('a log line stays with the node that took it, and each finds the lines of all', async () => {
  await withTelemetry(async (_world, _nodes, cluster) => {
    const ask = (node: ClusterNode, call: string, argument: unknown) =>
      node.operators.call([call, argument], { name: 'test', remoteAddress: '' })
    for (const [i, node] of cluster.running.entries()) {
      const line = {
        atMs: i + 1,
        level: 'info',
        message: `from ${i}`,
        service: 'shop',
        instance: 'a',
        fields: {},
      } as const
      const body = logs.encode(toOtlpLogs([line]))
      await ask(node, 'telemetry.logs.add', { body, format: 'protobuf' })
    }
    for (const node of cluster.running)
      expect(await ask(node, 'telemetry.logs.find', { question: { text: 'from' } })).toMatchObject([
        { message: 'from 2' },
        { message: 'from 1' },
        { message: 'from 0' },
      ])
  })
})

test('all nodes hear of a trace that one process keeps, once', async () => {
  const heard: string[] = []
  await withTelemetry(
    async (world, nodes) => {
      nodes[0]?.choose('a')
      nodes[0]?.choose('a'.repeat(32))
      nodes[1]?.choose('a'.repeat(32))
      await eventually(world, 'all have heard', () => heard.length >= 4)
    },
    (node, traceId) => heard.push(`${node} ${traceId.length}`),
  )
  expect(heard.sort()).toEqual(['1 1', '1 32', '2 32', '3 32'])
})
