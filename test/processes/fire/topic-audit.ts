import type { Althing } from 'althing'

/** Orders `from` to before `to` of one life of a producer. */
export interface Acknowledged {
  readonly life: number
  readonly from: number
  readonly to: number
}

const maxProblems = 20

/** Every acknowledged order is stored, none twice, each producer's in order; each has one invoice, in the same order, and was counted once. */
export async function auditTopics(
  { topics, store }: Althing,
  acknowledged: readonly Acknowledged[],
): Promise<{ readonly stored: number; readonly problems: readonly string[] }> {
  const problems: string[] = []
  const found = new Set<string>()
  const lastCounts = new Map<string, number>()
  const orders = topics.open<[number, number]>('orders')
  const offsets = (await orders.describe()).partitions.map((): number[] => [])
  for await (const { data, partition, offset } of orders.read({ until: 'end' })) {
    const [[life, count], name] = [data, data.join('/')]
    if (found.has(name)) problems.push(`order ${name} is stored twice`)
    if (count < (lastCounts.get(`${life}/${partition}`) ?? 0)) problems.push(`order ${name} comes too late`)
    found.add(name)
    lastCounts.set(`${life}/${partition}`, count)
    offsets[partition]?.push(offset)
  }
  for (const { life, from, to } of acknowledged)
    for (let count = from; count < to; count++)
      if (!found.has(`${life}/${count}`)) problems.push(`order ${life}/${count} is lost`)
  for (const [partition, wanted] of offsets.entries()) {
    let invoices = 0
    for await (const { data } of topics.open('invoices').read({ partitions: [partition], until: 'end' }))
      if (data !== wanted[invoices++])
        problems.push(`invoice ${invoices} of partition ${partition} is of offset ${data}`)
    const counted = (await store.get(`billed/${partition}`))?.value
    if (invoices !== wanted.length || counted !== wanted.length)
      problems.push(
        `partition ${partition} has ${wanted.length} orders, ${invoices} invoices and a count of ${counted}`,
      )
  }
  return { stored: found.size, problems: problems.slice(0, maxProblems) }
}
