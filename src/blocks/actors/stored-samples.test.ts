import { expect, test } from 'vitest'
import { bytesFromText } from '../../core/base/bytes.ts'
import { type App, simulate, sleep } from '../../core/block/test-bed.test-support.ts'
import { openCounters } from './actors.test-support.ts'

const root = '/althing/actors/counters/'
const put = ({ store }: App, key: string, json: string, lease?: number) =>
  store.txn({ then: [{ op: 'put', key: root + key, value: bytesFromText(json), lease }] })

test('a stored crash record makes a dead letter of the tell that ran alone', () =>
  simulate(async (app) => {
    await put(app, 'mail/0/1', '{"id":"ada","method":"add","input":1,"isRetried":true,"from":"a"}')
    await put(app, 'crashes/0', `{"crashes":3,"alone":"${root}mail/0/1"}`)
    const counters = openCounters(app, { partitions: 1 })
    await counters.host()
    await sleep(app.world, 1_000)
    expect(await counters.deadLetters()).toMatchObject([{ error: expect.stringContaining('died 4 times') }])
  }))

test('a stored tell gets the attempts of its sender', () =>
  simulate(async (app) => {
    await put(app, 'mail/0/1', '{"id":"ada","method":"run","isRetried":true,"from":"a","attempts":2}')
    const counters = openCounters(app, { partitions: 1, run: () => Promise.reject(new Error('busy')) })
    await counters.host()
    await sleep(app.world, 5_000)
    expect(await counters.deadLetters()).toMatchObject([{ attempts: 2 }])
  }))

test('the options in the stored record of a host apply to a caller', () =>
  simulate(async (app) => {
    const { lease } = await app.store.grantLease({ ttlMs: 60_000 })
    const record = '{"address":"host:1","secret":"s","methods":[],"stated":{"timeout":600000}}'
    await put(app, 'live/hosts/h', record, lease)
    const counters = openCounters(app)
    await expect(counters.call('ada', 'get', undefined, { timeout: '1s' })).rejects.toThrow('timed out')
    await expect(counters.call('ada', 'get', undefined, { timeout: '1d' })).rejects.toThrow(
      'at most 6000000 ms',
    )
  }))
