import { z } from 'zod'
import { checkedDocument } from '../../../../core/block/checked-document.ts'
import type { OperatorCalls, Plain } from '../../../../cluster/operating/operator-calls.ts'
import { counterKey, type CounterTotal, type CounterTotals } from '../../counters/counter-totals.ts'
import { decodeCounters } from '../../otlp/otlp-codec.ts'
import { otlpBody } from '../otlp-body.ts'
import type { OtherMembers } from '../other-members.ts'

const listSchema = z.object({ isHere: z.boolean().optional() })

/** Registers a node's calls for counters. Each node sums what programs send to it, and a query adds up all nodes. */
export function registerCounterCalls(
  totals: CounterTotals,
  others: OtherMembers,
  operators: OperatorCalls,
  dropped: { metrics: number },
): void {
  operators.register(
    {
      'telemetry.figures.add': async (argument) => {
        const { body, format } = checkedDocument('body', otlpBody, argument)
        const { taken, rejected } = decodeCounters(body, format)
        for (const { name, service, labels, by } of taken) totals.add({ name, service, labels }, by)
        dropped.metrics += rejected
        return rejected
      },
      'telemetry.figures.list': async (argument) => {
        const { isHere = false } = checkedDocument('question', listSchema, argument)
        if (isHere) return totals.all as unknown as Plain
        const theirs = await others.ask<CounterTotal>('telemetry.figures.list', { isHere: true })
        return summed([...totals.all, ...theirs]) as unknown as Plain
      },
    },
    { isAudited: false },
  )
}

/** Merges the nodes' totals by series, the fastest-growing first. */
function summed(counters: readonly CounterTotal[]): readonly CounterTotal[] {
  const sums = new Map<string, CounterTotal>()
  for (const counter of counters) {
    const key = counterKey(counter)
    const { total = 0, lastMinute = 0 } = sums.get(key) ?? {}
    sums.set(key, { ...counter, total: total + counter.total, lastMinute: lastMinute + counter.lastMinute })
  }
  return [...sums.values()].sort((a, b) => b.lastMinute - a.lastMinute || b.total - a.total)
}
