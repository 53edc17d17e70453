// What the recorded node holds beside the contents of its stores: users, roles, tokens, groups.
import { plain } from './contents.ts'
import type { NodeOfRelease } from './node-of-release.ts'

/** Of the user `root`; it has a password. */
export const operator = { ALTHING_USER: 'ann', ALTHING_PASSWORD: 'only for tests' }

/** The secret part of every recorded token, see `neutral-machine.mjs`. */
const tokenSecret = Buffer.from('this is a test token, no secret!').toString('base64url')

/** The token that a user had, by the recorded answers. */
export function tokenOf(user: string, answers: Readonly<Record<string, unknown>>): string {
  const { answer } = answers['access token list'] as { readonly answer: readonly Token[] }
  return `alt_${answer.find((each) => each.user === user)?.id}_${tokenSecret}`
}

interface Token {
  readonly id: string
  readonly user: string
}

/** What an operator has typed to set the node up. */
export const setUp: readonly string[] = [
  'group create orders --replicas 1',
  'put order/1 new --url $URL/orders',
  'access role add orders',
  'access role grant orders read,write,lease --prefix order/ --group orders',
  'access user add shop --roles orders',
  'access token create shop --label production',
  'quota 64MiB',
  'service register web web-1 --address 10.0.0.3:80 --meta rack=4 --ttl 1h',
]

/** What an operator types to look at the node. Each answer is recorded. */
const looks: readonly string[] = [
  'get --prefix plain/',
  'get order/1 --url $URL/orders',
  'locks',
  'locks taken --releases',
  'semaphores permits',
  'config get shop',
  'cron list',
  'services web',
  'group list',
  'access user list',
  'access role list',
  'access token list',
]

/** All answers, by command. */
export async function answersOf(
  node: NodeOfRelease,
  token: string,
  lines: readonly string[] = looks,
): Promise<Readonly<Record<string, unknown>>> {
  const answers: Record<string, unknown> = {}
  const rest = [...lines]
  const next = async (): Promise<void> => {
    for (let line = rest.shift(); line !== undefined; line = rest.shift())
      answers[line] = plain(await node.run(line.split(' '), { ALTHING_TOKEN: token }))
  }
  // Starting a process is most of a command's time, and only a part of it is work.
  await Promise.all([next(), next(), next()])
  return Object.fromEntries(lines.map((line) => [line, answers[line]]))
}
