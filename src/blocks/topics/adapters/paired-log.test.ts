import { describe, expect, test } from 'vitest'
import { open, type OpenOptions } from '../../althing.ts'

/** Each is refused before a connection is made. */
const at = '127.0.0.1:1'

describe('the option log', () => {
  test.each([
    ['', 'log'],
    [7, 'log'],
    [null, 'log'],
    [{}, 'log'],
    ['memory:', 'log'],
    [`etcd://${at}`, 'log'],
    [`postgres://ada:hidden@${at}/db`, 'log'],
    [{ url: `kafka://${at}`, pasword: 'hidden' }, 'pasword'],
    ['redis://', 'url'],
    ['nats://', 'url'],
    ['althing://', 'url'],
    ['kafka://', 'url'],
    ['kafka://ada:hidden@127.0.0.1', 'url'],
    ['kafka://127.0.0.1:0', 'url'],
    [`kafka://${at}/topic`, 'url'],
    [`kafka://${at}?ssl=true`, 'url'],
    [`kafka://${at}?replicas=0`, 'url'],
    [`kafka://ada:hidden%@${at}?sasl=plain`, 'url'],
    [`kafka://ada:hidden@${at}`, '?sasl'],
    [`kafka://ada:hidden@${at}?sasl=gssapi`, '?sasl'],
    [`kafka://${at}?sasl=plain`, 'user'],
    [{ url: `redis://${at}`, user: 'ada', password: 'hidden' }, 'log.user'],
    [{ url: `kafka://${at}`, token: 'hidden' }, 'log.token'],
    [{ url: `kafka://${at}?sasl=plain`, password: 'hidden' }, 'log.password'],
  ])('%j is refused by open, without its password', async (log, field) => {
    await expect(open('memory:', { log } as OpenOptions)).rejects.toMatchObject({
      code: 'invalid-argument',
      details: { field },
      message: expect.not.stringContaining('hidden'),
    })
  })

  test("is not given the store's login", async () => {
    const opening = open('memory:', { user: 'ada', password: 'hidden', log: `kafka://${at}?sasl=plain` })
    await expect(opening).rejects.toMatchObject({ code: 'invalid-argument', details: { field: 'user' } })
  })

  test('is named when Kafka is opened as a store', async () => {
    await expect(open(`kafka://${at}`)).rejects.toThrow(/Kafka keeps only topics.*\{ log: 'kafka:/)
  })
})
