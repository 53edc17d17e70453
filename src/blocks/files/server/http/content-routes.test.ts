import { once } from 'node:events'
import fs from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { patterned } from '../../files.test-support.ts'
import { type HttpTestBed, openHttpTestBed } from '../../../../programs/http/http-test-bed.test-support.ts'

type Sent = Readonly<Record<string, string>>

let bed: HttpTestBed
let etag: string
beforeAll(async () => {
  bed = await openHttpTestBed()
  etag = (await put('digits.txt', '0123456789')).headers.get('etag') ?? ''
})
afterAll(() => bed[Symbol.asyncDispose]())

const content = '/api/v1/files/content/'
const get = (path: string, headers: Sent = {}, method = 'GET') =>
  bed.fetch(content + path, { headers, method })
const put = (path: string, body: string | Uint8Array, headers: Sent = {}) =>
  bed.fetch(content + path, { method: 'PUT', body, headers })

/** An upload whose body has only begun. */
function beginUpload(path: string, framing: string, begun: string) {
  const { hostname, port, host } = new URL(bed.base)
  const socket = connect(Number(port), hostname).on('error', () => {})
  socket.write(`PUT ${content}${path} HTTP/1.1\r\nHost: ${host}\r\n${framing}\r\n\r\n${begun}`)
  return socket
}

describe('reading a file over HTTP', () => {
  test.each([
    [{ range: 'bytes=2-4' }, 206, 'bytes 2-4/10', '234'],
    [{ range: 'bytes=7-' }, 206, 'bytes 7-9/10', '789'],
    [{ range: 'bytes=-2' }, 206, 'bytes 8-9/10', '89'],
    [{ range: 'bytes=-99' }, 206, 'bytes 0-9/10', '0123456789'],
    [{ range: `bytes=9-${'9'.repeat(400)}` }, 206, 'bytes 9-9/10', '9'],
    [{ range: 'bytes=10-' }, 416, 'bytes */10'],
    [{ range: 'bytes=-0' }, 416, 'bytes */10'],
    [{ range: 'bytes=0-1,5-6' }, 200, null, '0123456789'],
    [{ range: 'bytes=5-2' }, 200, null, '0123456789'],
    [{ range: 'bytes=0-0', 'if-range': 'ETAG' }, 206, 'bytes 0-0/10', '0'],
    [{ range: 'bytes=0-0', 'if-range': 'W/ETAG' }, 200, null, '0123456789'],
    [{ range: 'bytes=10-', 'if-range': '"former"' }, 200, null, '0123456789'],
    [{ range: 'bytes=10-', 'if-none-match': '"a,b", W/ETAG' }, 304, null, ''],
    [{ 'if-none-match': '"former"', 'if-match': '"x", ETAG' }, 200, null, '0123456789'],
    [{ 'if-match': 'W/ETAG' }, 412, null],
  ] as [Sent, number, string | null, string?][])(
    '%j is answered with %i',
    async (asked, status, range, text) => {
      const headers = Object.entries(asked).map(([name, value]) => [name, value.replace('ETAG', etag)])
      const reply = await get('digits.txt', Object.fromEntries(headers))
      expect([reply.status, reply.headers.get('content-range'), await reply.text()]).toEqual([
        status,
        range,
        text ?? expect.stringContaining('"error"'),
      ])
    },
  )

  test('HEAD tells the length, and an empty file can be read', async () => {
    const { headers } = await get('digits.txt', {}, 'HEAD')
    expect([headers.get('content-length'), headers.get('etag')]).toEqual(['10', etag])
    await put('empty', '')
    const reply = await get('empty', { range: 'bytes=-5' })
    expect([reply.status, await reply.text(), (await get('none')).status]).toEqual([200, '', 404])
  })

  test.each(['page.html', 'picture.svg', 'code.js', `a"; b='ü%.xml`])(
    '%s is no page or script',
    async (name) => {
      await put(encodeURIComponent(name), '<script>1</script>')
      const { headers } = await get(encodeURIComponent(name))
      expect(Object.fromEntries(headers)).toMatchObject({
        'content-type': 'application/octet-stream',
        'x-content-type-options': 'nosniff',
        'content-security-policy': expect.stringMatching(/^sandbox;/),
      })
      const [, encoded = ''] =
        /^attachment; filename\*=UTF-8''([\w.%]+)$/.exec(headers.get('content-disposition') ?? '') ?? []
      expect(decodeURIComponent(encoded)).toBe(name)
    },
  )

  test('a large file comes whole, and damage in it cuts the connection or is told', async () => {
    const bytes = patterned(9_000_000)
    expect((await put('a/b/large?parents=true', bytes)).status).toBe(200)
    expect(Buffer.from(await (await get('a/b/large')).arrayBuffer()).equals(bytes)).toBe(true)
    const paths = (fs.readdirSync(bed.folder, { recursive: true }) as string[]).map((path) =>
      join(bed.folder, path),
    )
    const block = paths.find((path) => path.includes('blocks') && fs.statSync(path).size > bytes.length)
    const descriptor = fs.openSync(block as string, 'r+')
    fs.writeSync(descriptor, 'damage', 8_000_000)
    fs.closeSync(descriptor)
    await expect(get('a/b/large').then((reply) => reply.arrayBuffer())).rejects.toThrow('terminated')
    expect(await (await get('a/b/large', { range: 'bytes=7999000-' })).json()).toMatchObject({
      error: { code: 'corrupt' },
    })
  })
})

describe('writing a file over HTTP', () => {
  test('of writers under one condition, one wins', async () => {
    const race = async (headers: Sent) =>
      (await Promise.all(['a', 'b', 'c'].map((text) => put('raced', text, headers)))).map(
        ({ status }) => status,
      )
    expect(await race({ 'if-match': '*' })).toEqual([412, 412, 412])
    expect((await race({ 'if-none-match': '*' })).sort((a, b) => a - b)).toEqual([200, 412, 412])
    const first = (await get('raced')).headers.get('etag') ?? ''
    expect((await race({ 'if-match': first })).sort((a, b) => a - b)).toEqual([200, 412, 412])
  })

  test('a part of a file, and pages of other sites, are refused', async () => {
    expect((await put('digits.txt', 'x', { 'content-range': 'bytes 0-0/10' })).status).toBe(400)
    expect((await put('digits.txt', 'x', { origin: 'https://other.example' })).status).toBe(403)
  })

  test('uploads are bounded, and those that break off change nothing and give their room back', async () => {
    const sockets = Array.from({ length: 9 }, (_, i) =>
      i % 2 === 0
        ? beginUpload('digits.txt', 'Transfer-Encoding: chunked', '3\r\nabc\r\n')
        : beginUpload('digits.txt', 'Content-Length: 100000000', 'x'.repeat(300_000)),
    )
    const [answer] = await Promise.race(sockets.map((socket) => once(socket, 'data')))
    expect(String(answer)).toMatch(/^HTTP\/1.1 429/)
    for (const socket of sockets) socket.destroy()
    await expect.poll(async () => (await put('after', 'x')).status, { timeout: 20_000 }).toBe(200)
    expect((await get('digits.txt')).headers.get('etag')).toBe(etag)
  })
})

test('the operations see the same files', async () => {
  await put('ops/x?parents=true', 'abc')
  await bed.json('/api/v1/files/rename', { method: 'POST', body: '{"from":"/ops/x","to":"/ops/y"}' })
  await bed.json('/api/v1/files/mkdir', { method: 'POST', body: '{"path":"/ops/z"}' })
  expect(await bed.json('/api/v1/files?path=/ops&limit=1')).toMatchObject({
    entries: [{ size: 3 }],
    next: 'y',
  })
  expect(await bed.json('/api/v1/files?path=/ops&recursive=true', { method: 'DELETE' })).toEqual({
    removed: true,
  })
  await bed.json('/api/v1/files/stat?path=/ops', {}, 404)
})
