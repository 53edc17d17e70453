import { Registry } from 'prom-client'
import { expect, onTestFinished, test } from 'vitest'
import { channel } from 'node:diagnostics_channel'
import { operationsChannel, type TracedOperation } from '../../../core/contracts/tracing.ts'
import { blockBytes, withBlocks } from '../../files/server/block-cluster.test-support.ts'
import type { BlockRecord, Piece } from '../../files/server/block-record.ts'
import { sleep } from '../../../cluster/node/growing-cluster.test-support.ts'
import { blobMetrics } from '../../files/server/blob-metrics.ts'
import { registerTable } from '../../../core/metrics/metric-table.ts'
import { OperationMeter } from '../../../programs/metrics/operation-meter.ts'
import { open } from '../../althing.ts'
import { openHttpTestBed } from '../../../programs/http/http-test-bed.test-support.ts'

/** The sum of the series of a metric whose line has all these parts. */
function sumIn(text: string, name: string, ...parts: string[]): number | undefined {
  const lines = text
    .split('\n')
    .filter((line) => new RegExp(`^althing_${name}[ {]`).test(line))
    .filter((line) => parts.every((part) => line.includes(part)))
  return lines.length === 0 ? undefined : lines.reduce((sum, line) => sum + Number(line.split(' ').at(-1)), 0)
}

test('metrics tell of a lost node, of damage, and of their repair', () =>
  withBlocks({ nodes: 4, deadAfterMs: 30_000 }, async (scene) => {
    const meter = new OperationMeter()
    meter.start(scene.world.clock)
    onTestFinished(() => meter.stop())
    const scrape = async (): Promise<string> => {
      await sleep(scene.world, 7_000)
      const texts = scene.cluster.running.map((node) => {
        const registry = new Registry()
        registry.setDefaultLabels({ node: node.id })
        registerTable(registry, blobMetrics, () => ({ blobs: node.blobGauges }))
        if (node === scene.cluster.leader) meter.register(registry)
        return registry.metrics()
      })
      return (await Promise.all(texts)).join('\n')
    }
    await scene.put('a', blockBytes)
    const [record] = scene.records as [BlockRecord]
    const [lost, damaged] = record.pieces.filter(({ node }) => node !== scene.cluster.leader?.id) as [
      Piece,
      Piece,
    ]
    let text = await scrape()
    expect(sumIn(text, 'blob_written_bytes_total')).toBe(3 * blockBytes)
    expect(sumIn(text, 'member_blob_bytes', `member="${lost.node}"`)).toBe(blockBytes)
    expect([sumIn(text, 'blob_blocks'), sumIn(text, 'blob_blocks_degraded')]).toEqual([1, 0])

    await scene.crash(lost.node)
    text = await scrape()
    expect(sumIn(text, 'blob_blocks_degraded')).toBe(1)
    expect(sumIn(text, 'member_blob_state', `member="${lost.node}"`, 'silent')).toBe(1)
    const silent = (await scene.admin.status()).nodes.filter(({ silentForMs = 0 }) => silentForMs >= 7_000)
    expect(silent.map(({ id }) => id)).toEqual([lost.node])

    await scene.whenWhole()
    scene.flip(record, damaged, 9)
    await scene.admin.scrub()
    await scene.whenWhole()
    text = await scrape()
    expect([
      sumIn(text, 'blob_damaged_total'),
      sumIn(text, 'blob_damaged_total', `node="${damaged.node}"`),
    ]).toEqual([1, 1])
    expect(sumIn(text, 'operation_bytes_total', 'operation="repair"')).toBe(2 * blockBytes)
    expect(sumIn(text, 'blob_blocks_degraded')).toBe(0)
  }))

test('a node serves the metrics of blocks, and counts the bytes of the calls of files in its process', async () => {
  await using bed = await openHttpTestBed()
  await using althing = await open(`althing://${bed.server.node.address}`)
  await althing.files.write('/a', '12345')
  await althing.files.append('/a', '678')
  await althing.files.read('/a', { offset: 6 })
  await althing.files.stream('/a')
  await althing.files.write('/a', 'refused', { ifAbsent: true }).catch(() => {})
  const scrape = async () => await (await bed.fetch('/metrics')).text()
  await expect
    .poll(async () => sumIn(await scrape(), 'member_blob_fill_ratio', 'member="1"'))
    .toBeGreaterThan(0)
  const text = await scrape()
  const bytesOf = (name: string) => sumIn(text, 'operation_bytes_total', `"files",operation="${name}"`)
  expect(['write', 'append', 'fetch'].map(bytesOf)).toEqual([5, 3, 2])
})

test('the spans of a writer name its file, and never its text', async () => {
  const subjects: (string | undefined)[] = []
  const listen = (message: unknown): void => {
    const { name, subject, outcome } = message as TracedOperation
    if (name === 'althing.files.append' && outcome !== undefined) subjects.push(subject)
  }
  channel(operationsChannel).subscribe(listen)
  onTestFinished(() => channel(operationsChannel).unsubscribe(listen))
  await using althing = await open('memory:')
  await using writer = await althing.files.openWriter('/diary')
  await writer.append('a secret')
  expect(subjects).toEqual(['/diary'])
})
