import { expect } from 'vitest'
import type { Store } from '../../src/core/contracts/store.ts'
import type { CaseOf } from '../../src/testing/conformance/conformance-case.ts'

/** Only for our engines. In the published suite, it could fail a user's engine that passes today. */
export const reusedConditions: CaseOf<Store, string> = {
  area: 'reads',
  name: 'a condition uses the value that its buffer had at the call',
  async run(bed) {
    const store = await bed.open()
    const key = '/reused-conditions'
    try {
      await store.txn({ then: [{ op: 'put', key, value: Buffer.of(1) }] })
      for (const given of [0, 1]) {
        const value = Buffer.of(given)
        const read = store.txn({
          compare: [{ key, target: 'value', op: '=', value }],
          then: [{ op: 'range', key }],
        })
        value[0] = 1 - given
        expect((await read).succeeded).toBe(given === 1)
      }
      await store.txn({ then: [{ op: 'delete', key }] })
    } finally {
      await store.close()
    }
  },
}
