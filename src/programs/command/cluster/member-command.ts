import type { Command } from 'commander'
import { formatColumns } from '../../../core/base/format-table.ts'
import { textLines } from '../../../core/base/text-lines.ts'
import { isLocated, shownLocation } from '../../../core/contracts/location.ts'
import { tlsOf } from '../../../engines/open/client-security.ts'
import { shownSight } from '../../diagnosis/member-sight.ts'
import type { Invitation, ListedMember, MemberList } from '../../http/answers.ts'
import { ensureMemberSecret } from '../../node/member-secret.ts'
import { publicKeyOf } from '../../../protocols/member-keys.ts'
import { NodeRandom } from '../../../world/random.ts'
import { securityFlags } from '../access/security-flags.ts'
import { durationMs, wholeNumber } from '../../../cli/arguments.ts'
import { addCommand } from '../../../cli/command-form.ts'
import { print } from '../../../cli/output.ts'
import { addOperatorCommand } from './operate.ts'

const validFor = 'how long the invitation is valid (default: 24h)'

/** `althing member …` lists and changes the members of the cluster. */
export function registerMemberCommand(program: Command): void {
  const member = program.command('member').description('list, add, replace and remove members of the cluster')
  addOperatorCommand(member, 'list', {
    about: 'list the members and their replication lag',
    call: 'member.list',
    show: formatMembers,
  })
  registerInvitations(member)
  registerChanges(member)
  registerKeygen(member)
}

function registerKeygen(member: Command): void {
  addCommand(member, 'keygen', {
    about: 'generate the secret key of a pbft member, and print its public key',
    isLocal: true,
    takes: {
      '<file>': 'file for the secret key; an existing file is kept, and its public key is printed',
      '--json': 'print one JSON object',
    },
    run: async ({ file, json }) => {
      const { secret, isNew } = ensureMemberSecret(file, new NodeRandom())
      const publicKey = publicKeyOf(secret)
      await print(json, { file, isNew, publicKey }, `${publicKey}\n`)
    },
  })
}

function registerInvitations(member: Command): void {
  addOperatorCommand(member, 'add', {
    about: 'invite a new member, and print the command to run on its machine',
    takes: {
      '--address <address>': 'address of the new member (default: the one it advertises when it joins)',
      '--id <number>': 'id of the new member (default: the next unused one)',
      '--learner': 'add it as a non-voting learner, until you run althing member promote',
      '--valid-for <duration>': validFor,
    },
    call: 'member.add',
    progress: 'Inviting',
    argument: ({ address, id, learner, validFor }) => ({
      address,
      id: wholeNumber('--id', id),
      learner,
      validForMs: durationMs('--valid-for', validFor),
    }),
    show: (invitation: Invitation, { address }) =>
      `Node ${invitation.id} is invited. ${joinLines(invitation, address)}`,
  })
  addOperatorCommand(member, 'replace', {
    about: 'replace a dead member, and print the command to run on the new machine',
    takes: {
      '<id>': 'id of the dead member',
      '--address <address>': 'address of the new member',
      '--valid-for <duration>': validFor,
      '--force': 'replace the member even if it still responds, or the change puts the quorum at risk',
    },
    call: 'member.replace',
    progress: 'Inviting',
    argument: ({ id, address, validFor, force }) => ({
      dead: wholeNumber('id', id),
      address,
      validForMs: durationMs('--valid-for', validFor),
      force,
    }),
    show: (invitation: Invitation, { id, address }) =>
      `Node ${invitation.id} will take the place of node ${id} as soon as it has caught up. ${joinLines(invitation, address)}`,
  })
}

function registerChanges(member: Command): void {
  addOperatorCommand(member, 'remove', {
    about: 'remove a member; its node stops, and its id cannot be reused',
    takes: { '<id>': 'member id', '--force': 'remove the member even if this puts the quorum at risk' },
    call: 'member.remove',
    progress: 'Removing',
    argument: ({ id, force }) => ({ id: wholeNumber('id', id), force }),
    show: ({ isRemoved }: { readonly isRemoved: boolean }, { id }) =>
      isRemoved ? `removed node ${id}\n` : `node ${id} is leaving. To follow it, run: althing member list\n`,
  })
  addOperatorCommand(member, 'promote', {
    about: 'promote a learner to a voting member',
    takes: { '<id>': 'id of the learner' },
    call: 'member.promote',
    progress: 'Promoting',
    argument: ({ id }) => ({ id: wholeNumber('id', id) }),
    show: ({ isVoter }: { readonly isVoter: boolean }, { id }) =>
      isVoter
        ? `node ${id} is now a voting member\n`
        : `node ${id} is still catching up, and becomes a voting member when it has caught up\n`,
  })
  addOperatorCommand(member, 'update-address', {
    about: 'tell the cluster the new address of a member, before you start it there',
    takes: { '<id>': 'member id', '<address>': "the member's new address, as HOST:PORT" },
    call: 'member.updateAddress',
    progress: 'Updating the address',
    argument: ({ id, address }) => ({ id: wholeNumber('id', id), address }),
    show: (_, { id, address }) =>
      textLines([`the cluster now expects node ${id} at ${address}: start it there`]),
  })
}

function formatMembers({ leader, members }: MemberList): string {
  return formatColumns(members, {
    ID: 'id',
    ADDRESS: ({ address }) => address ?? '-',
    ...(members.some(isLocated) && { PLACE: shownLocation }),
    ROLE: ({ id, role }) => (id === leader ? 'leader' : role),
    STATE: 'state',
    BEHIND: ({ behind }) => behind ?? '-',
    SEEN: ({ seen }) => (seen === undefined ? '-' : shownSight(seen)),
    NOTE: noteOn,
  })
}

function noteOn({ state, role, isAnswering, replacedBy }: ListedMember): string {
  if (state === 'invited') return 'has not joined yet'
  if (replacedBy !== undefined && state === 'leaving') return `node ${replacedBy} takes its place`
  return role !== 'none' && !isAnswering ? 'does not answer' : ''
}

/** Formats the complete command that starts the new member, ready to copy. */
function joinLines({ id, token }: Invitation, address = 'HOST:PORT'): string {
  const flags = `--listen ${address} --data ./data/node-${id}${securityFlags(tlsOf({}))}`
  return `On its machine, in an empty folder, run:\n\n  npx althing join ${token} ${flags}\n`
}
