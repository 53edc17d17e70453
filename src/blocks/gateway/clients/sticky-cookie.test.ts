import { describe, expect, test } from 'vitest'
import {
  clientIdOfSession,
  parseCookieOptions,
  StickyCookie,
  type StickyCookieOptions,
} from './sticky-cookie.ts'

const secret = 'the first secret'
const newer = 'a newer secret!!'
const idleMs = 600_000
const nowMs = 1_800_000_000_000

function cookieWith(options: Partial<StickyCookieOptions> = {}): StickyCookie {
  const cookie = new StickyCookie(parseCookieOptions({ secrets: [secret], ...options }, idleMs))
  cookie.setInstances(new Set(['worker-1', 'worker-2']))
  return cookie
}

/** As a browser sends it back. */
function sentBack(setCookie: string | undefined): { cookie: string } {
  return { cookie: `theme=dark; ${setCookie?.split(';', 1)[0]}; lang=en` }
}

function issued(cookie = cookieWith(), isSecure = false): string {
  return cookie.renewed('client', undefined, 'worker-1', isSecure, nowMs) as string
}

describe('a sticky cookie', () => {
  test('tells every gateway with the secret the client and its instance, and nobody else', () => {
    const text = issued()
    expect(text).not.toContain('worker')
    expect(cookieWith().read(sentBack(text), nowMs)).toEqual({
      clientId: 'client',
      instanceId: 'worker-1',
      issuedMs: nowMs,
    })
  })

  test("does not show a user's id, which gateways still read while secrets rotate", () => {
    const clientId = clientIdOfSession('user:ada@example.com')
    const text = cookieWith().renewed(clientId, undefined, 'worker-1', false, nowMs) as string
    const shown = /^althing-route=.([^.]+)/.exec(text)?.[1] ?? ''
    expect(Buffer.from(shown, 'base64url').toString()).not.toContain('ada@')
    expect(cookieWith({ secrets: [newer, secret] }).read(sentBack(text), nowMs)?.clientId).toBe(clientId)
  })

  test.each([
    '~dXNlcjphZGE.xp_zbGUJwxrAk0zd.tro8w0.w3m5mwtfwSPBb8qNMGXvLWDW6kfAJh-psLOrnOdpIBc',
    '!GsrPwdPuGr_5HyeW8NpWDox26E4n8ITvG16gO5eLUn5KmC6l.xp_zbGUJwxrAk0zd.tro8w0.tksGk6qGnV7-K1o6aYTyyd52JXDtKCZEB4Qdjw1CSnM',
  ])('is read in its stored form: %s', (value) => {
    expect(cookieWith().read({ cookie: `althing-route=${value}` }, nowMs)).toMatchObject({
      clientId: clientIdOfSession('user:ada'),
      instanceId: 'worker-1',
    })
  })

  test('has the attributes that keep it from scripts and other sites', () => {
    expect(issued()).toMatch(/^althing-route=\S+; Path=\/; Max-Age=600; HttpOnly; SameSite=Lax$/)
    expect(issued(cookieWith(), true)).toMatch(/; SameSite=Lax; Secure$/)
    expect(issued(cookieWith({ sameSite: 'none' }))).toMatch(/; SameSite=None; Secure$/)
  })

  test('counts as none with any character changed', () => {
    const value = issued().split(';', 1)[0] as string
    const name = 'althing-route='
    for (let i = name.length; i < value.length; i++) {
      const changed = value.slice(0, i) + (value[i] === 'x' ? 'y' : 'x') + value.slice(i + 1)
      // The last character of a signature has two bits that say nothing: as text it must be the same all the same.
      expect(cookieWith().read({ cookie: changed }, nowMs)).toBeUndefined()
    }
    for (const cookie of ['', 'althing-route', 'althing-route=', 'althing-route=a.b.c', 'althing-route=...'])
      expect(cookieWith().read({ cookie }, nowMs)).toBeUndefined()
  })

  test('is over after the idle time, whatever the browser does, and is renewed in use', () => {
    const cookie = cookieWith()
    const headers = sentBack(issued())
    expect(cookie.read(headers, nowMs + idleMs)).toBeDefined()
    expect(cookie.read(headers, nowMs + idleMs + 1)).toBeUndefined()
    const claim = cookie.read(headers, nowMs)
    expect(cookie.renewed('client', claim, 'worker-1', false, nowMs + idleMs / 4 - 1)).toBeUndefined()
    expect(cookie.renewed('client', claim, 'worker-1', false, nowMs + idleMs / 4)).toBeDefined()
    expect(cookie.renewed('client', claim, 'worker-2', false, nowMs)).toBeDefined()
  })

  test('is accepted under an old secret while secrets rotate, and under none that was removed', () => {
    const headers = sentBack(issued())
    expect(cookieWith({ secrets: [newer, secret] }).read(headers, nowMs)?.instanceId).toBe('worker-1')
    expect(cookieWith({ secrets: [newer] }).read(headers, nowMs)).toBeUndefined()
    const rotated = sentBack(issued(cookieWith({ secrets: [newer, secret] })))
    expect(cookieWith({ secrets: [newer] }).read(rotated, nowMs)?.instanceId).toBe('worker-1')
  })

  test('still names the client when the instance is gone', () => {
    const cookie = cookieWith()
    const headers = sentBack(issued())
    cookie.setInstances(new Set(['worker-2', 'worker-3']))
    expect(cookie.read(headers, nowMs)).toEqual({
      clientId: 'client',
      instanceId: undefined,
      issuedMs: nowMs,
    })
  })
})

test.each<[string, unknown]>([
  ['cookie.secrets', { secrets: [] }],
  ['cookie.secrets', { secrets: ['hush'] }],
  ['cookie.secrets', { secrets: secret }],
  ['cookie.name', { secrets: [secret], name: 'a b' }],
  ['cookie.sameSite', { secrets: [secret], sameSite: 'all' }],
])('%s out of its bounds is refused by name, and no secret is shown', (field, options) => {
  const parse = (): unknown => parseCookieOptions(options as StickyCookieOptions, idleMs)
  expect(parse).toThrow(expect.objectContaining({ code: 'invalid-argument', details: { field } }))
  expect(parse).not.toThrow(/hush|first secret/)
})
