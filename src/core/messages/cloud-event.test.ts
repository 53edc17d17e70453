import { expect, test } from 'vitest'
import { type CloudEvent, fromCloudEvent, toCloudEvent } from './cloud-event.ts'
import { messageHeader } from './message.ts'

const event: CloudEvent = {
  specversion: '1.0',
  id: '7',
  source: '/shop',
  type: 'order.placed',
  subject: 'orders.eu',
  time: '2026-01-31T12:00:00Z',
  datacontenttype: 'application/json',
  data: { total: 3 },
  dataversion: 2,
  correlationid: 'c',
  priority: 1,
  ttlms: 500,
  traceparent: '00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01',
  tenant: 'north',
}

test('a CloudEvent that becomes a message is the same again afterwards', () => {
  const { data, ...options } = fromCloudEvent(event)
  const header = messageHeader(options, Date.parse('2026-01-31T12:00:00Z'))
  expect(header).toMatchObject({ subject: 'orders.eu', version: 2, ttlMs: 500, headers: { tenant: 'north' } })
  expect(toCloudEvent({ ...header, id: '7', data })).toEqual(event)
})

test('a message that says nothing of itself is a whole CloudEvent, too', () => {
  const { time, ...rest } = toCloudEvent({ id: '7', atMs: 0, data: 1 })
  expect(time).toBe('1970-01-01T00:00:00Z')
  expect(rest).toEqual({
    ...{ specversion: '1.0', id: '7', source: 'althing', type: 'message' },
    ...{ datacontenttype: 'application/json', data: 1 },
  })
})

test('what is no CloudEvent is refused', () => {
  for (const wrong of [{ id: '' }, { type: undefined }, { specversion: '0.3' }])
    expect(() => fromCloudEvent({ ...event, ...wrong } as CloudEvent)).toThrow(Object.keys(wrong)[0])
  for (const name of ['Tenant', 'a-b', 'id', 'ttlms'])
    expect(() => toCloudEvent({ id: '7', atMs: 0, data: 1, headers: { [name]: 1 } })).toThrow('headers')
})
