import { type CryptoKey, exportJWK, exportSPKI, generateKeyPair, SignJWT } from 'jose'
import { describe, expect, test } from 'vitest'
import { parseTokenOptions, TokenIdentity, type TokenOptions } from './token-identity.ts'

const nowMs = 1_800_000_000_000
const nowSeconds = nowMs / 1_000
const secret = 'a secret of tokens'

interface Signing {
  readonly alg?: string
  readonly kid?: string
  readonly claims?: Record<string, unknown>
}

function signed(key: CryptoKey | string, { alg = 'HS256', kid, claims = {} }: Signing = {}): Promise<string> {
  const payload = { sub: '42', exp: nowSeconds + 60, ...claims }
  const jwt = new SignJWT(payload).setProtectedHeader({ alg, ...(kid === undefined ? {} : { kid }) })
  return jwt.sign(typeof key === 'string' ? new TextEncoder().encode(key) : key)
}

async function userIn(token: string, options: TokenOptions, atMs = nowMs): Promise<string | undefined> {
  const identity = new TokenIdentity(parseTokenOptions(options))
  const headers = { authorization: `Bearer ${token}` }
  await identity.check(headers, atMs)
  return identity.userOf(headers, atMs)
}

describe('a token names its user', () => {
  test('signed with a secret, an old one included', async () => {
    const token = await signed(secret)
    expect(await userIn(token, { secrets: [secret] })).toBe('42')
    expect(await userIn(token, { secrets: ['a newer one, longer', secret] })).toBe('42')
    expect(await userIn(token, { secrets: ['a newer one, longer'] })).toBeUndefined()
  })

  test.each(['RS256', 'ES256'])('signed with %s, by a set of keys or a single one', async (alg) => {
    const { publicKey, privateKey } = await generateKeyPair(alg, { extractable: true })
    const other = await generateKeyPair(alg, { extractable: true })
    const keys = [
      { ...(await exportJWK(other.publicKey)), kid: 'old', alg },
      { ...(await exportJWK(publicKey)), kid: 'new', alg },
    ]
    const token = await signed(privateKey, { alg, kid: 'new' })
    expect(await userIn(token, { keys: JSON.stringify({ keys }) })).toBe('42')
    expect(await userIn(token, { keys: await exportSPKI(publicKey) })).toBe('42')
    expect(await userIn(token, { keys: await exportSPKI(other.publicKey) })).toBeUndefined()
  })

  test('in the claim and the cookie that are asked for', async () => {
    const token = await signed(secret, { claims: { uid: 7 } })
    const identity = new TokenIdentity(parseTokenOptions({ secrets: [secret], claim: 'uid', cookie: 'auth' }))
    const headers = { cookie: `a=b; auth=${token}` }
    expect(identity.userOf(headers, nowMs)).toBeUndefined()
    await identity.check(headers, nowMs)
    expect(identity.userOf(headers, nowMs)).toBe('7')
    expect(identity.check(headers, nowMs)).toBeUndefined()
  })
})

describe('a token counts as none', () => {
  test.each<[string, Signing, Partial<TokenOptions>]>([
    ['after its end', { claims: { exp: nowSeconds - 1 } }, {}],
    ['before its beginning', { claims: { nbf: nowSeconds + 1 } }, {}],
    ['from another issuer', { claims: { iss: 'them' } }, { issuer: 'us' }],
    ['for another audience', { claims: { aud: 'them' } }, { audience: 'us' }],
    ['without the claim', {}, { claim: 'uid' }],
    ['with a claim that is too long', { claims: { sub: 'x'.repeat(257) } }, {}],
    ['signed with another algorithm', { alg: 'HS512' }, {}],
  ])('%s', async (_title, signing, options) => {
    expect(await userIn(await signed(secret, signing), { secrets: [secret], ...options })).toBeUndefined()
  })

  test('when it ends between two requests', async () => {
    const identity = new TokenIdentity(parseTokenOptions({ secrets: [secret] }))
    const headers = { authorization: `Bearer ${await signed(secret)}` }
    await identity.check(headers, nowMs)
    expect(identity.userOf(headers, nowMs + 59_999)).toBe('42')
    expect(identity.userOf(headers, nowMs + 60_000)).toBeUndefined()
  })

  test('when a public key is used as the secret of HS256', async () => {
    const { publicKey } = await generateKeyPair('RS256', { extractable: true })
    const keys = await exportSPKI(publicKey)
    expect(await userIn(await signed(keys), { keys })).toBeUndefined()
  })

  test.each(['x', 'a.b.c', 'x'.repeat(9_000), 'eyJhbGciOiJub25lIn0.eyJzdWIiOiI0MiJ9.'])(
    '%.40s',
    async (token) => {
      expect(await userIn(token, { secrets: [secret] })).toBeUndefined()
    },
  )
})

test.each<[string, unknown]>([
  ['token', {}],
  ['token.secrets', { secrets: ['hush'] }],
  ['token.keys', { keys: 'hush' }],
  ['token.keys', { keys: '{"keys":[]}' }],
  ['token.keys', { keys: '{"keys":[{"kty":"oct","k":"hush"}]}' }],
  ['token.claim', { secrets: [secret], claim: '' }],
])('%s out of its bounds is refused by name, and no secret is shown', (field, options) => {
  const parse = (): unknown => parseTokenOptions(options as TokenOptions)
  expect(parse).toThrow(expect.objectContaining({ code: 'invalid-argument', details: { field } }))
  expect(parse).not.toThrow(/hush/)
})
