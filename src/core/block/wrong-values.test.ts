import { describe, expect, test } from 'vitest'
import { bytesFromText } from '../base/bytes.ts'
import { ConfigService } from '../../blocks/config/config.ts'
import { Latches } from '../../blocks/primitives/latches.ts'
import { simulate } from './test-bed.test-support.ts'
import { Tree } from '../../blocks/tree/tree.ts'

const by = { author: 'ada' }

describe('values of a wrong form', () => {
  test.each([['text'], [{ a: 1 }], [new ArrayBuffer(4)]])('%o is no data of a node', (data) =>
    simulate(async (app) => {
      const tree = new Tree(app)
      const refused = { code: 'invalid-argument', details: { field: 'data' } }
      await expect(tree.create('/a', data as never)).rejects.toMatchObject(refused)
      await expect(tree.setData('/', data as never)).rejects.toMatchObject(refused)
    }),
  )

  test.each([[{ properties: null }], [{ $ref: '#/%' }]])('%j is no schema', (schema) =>
    simulate((app) =>
      expect(new ConfigService(app).setSchema('a', schema, by)).rejects.toMatchObject({
        code: 'invalid-argument',
      }),
    ),
  )

  test('a latch that another program wrote is corrupt', () =>
    simulate(async (app) => {
      await app.store.txn({ then: [{ op: 'put', key: '/althing/latches/a', value: bytesFromText('open') }] })
      await expect(new Latches(app).state('a')).rejects.toMatchObject({ code: 'corrupt' })
    }))
})
