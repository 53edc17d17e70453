import type { Command } from 'commander'
import { decodeJoinToken } from '../../../cluster/members/join-token.ts'
import { addCommand, required } from '../../../cli/command-form.ts'
import { invitedPlace } from './own-place.ts'
import { nodeForm, runNodeServer } from './run-node.ts'

/** `althing join TOKEN` runs a new member of an existing cluster, until SIGTERM or SIGINT. */
export function registerJoinCommand(program: Command): void {
  addCommand(program, 'join', {
    about: 'run a new node that joins a cluster; use the same command to restart it',
    isLocal: true,
    takes: {
      '<token>': 'the token that althing member add or replace printed',
      '--listen <address>': ['address of this node, for clients and the other nodes', required],
      '--advertise <address>': 'address at which other nodes reach this one (default: --listen)',
      ...nodeForm,
    },
    run: async ({ token, listen, advertise, ...options }) =>
      await runNodeServer(options, { ...invitedPlace(decodeJoinToken(token), advertise ?? listen), listen }),
  })
}
