// Turns the operating system's error codes into messages that say what to do.
import { isError } from '../core/base/any-realm.ts'
import { AlthingError } from '../core/contracts/errors.ts'
import { tlsReason } from './tls-reasons.ts'

const fileAdvice: Readonly<Record<string, string>> = {
  EACCES: 'this user lacks permission: change the owner or the mode, or choose another folder',
  EPERM: 'this user lacks permission, or the file system does not allow it: choose another folder',
  EROFS: 'the file system is read-only: mount it for writing, or choose another folder',
  ENOSPC: 'the disk is full: make room on it, or choose a folder on another',
  EDQUOT: "this user's disk quota is exceeded: free space, or choose a folder on another disk",
  ENOTDIR: 'part of the path is a file, not a folder: move it, or choose another folder',
  EISDIR: 'the path is a folder, not a file',
  ENAMETOOLONG: 'choose a shorter path',
  ELOOP: 'the symbolic links form a loop',
  EMFILE: 'this process may not open more files: raise its limit (ulimit -n)',
  ENFILE: 'this machine has too many files open',
  EIO: 'the disk reported an I/O error: check the system log (dmesg)',
}

const listenAdvice: Readonly<Record<string, string>> = {
  EADDRINUSE: 'another program listens there; stop it, or choose another port',
  EADDRNOTAVAIL:
    'this machine has no such address; 127.0.0.1 is this machine alone, 0.0.0.0 all its addresses',
  EACCES: 'this user may not listen there; ports below 1024 are for root: choose a higher one',
  ENOTFOUND: 'the host name was not found',
  EAI_AGAIN: 'the name cannot be looked up now: does DNS work here?',
  EMFILE: 'this process may not open more files: raise its limit (ulimit -n)',
}

const dialAdvice: Readonly<Record<string, string>> = {
  ECONNREFUSED: 'nothing is listening there: is the server running, and is the port right?',
  ENOTFOUND: 'the host name was not found: check its spelling',
  EAI_AGAIN: 'the name cannot be looked up now: does DNS work here?',
  EHOSTUNREACH: 'the host is unreachable: is the machine on, and does a firewall let this port through?',
  ENETUNREACH: 'the network is unreachable: is this machine on the network?',
  ETIMEDOUT: 'it does not answer: is the machine on, and does a firewall let this port through?',
  EMFILE: 'this process may not open more files: raise its limit (ulimit -n)',
}

/** Explains a failed call on a file or folder: the system's message, followed by advice. */
export function fileReason(error: unknown): string {
  // If a file is in the way, `mkdir` fails with EEXIST where other calls give ENOTDIR.
  const isFileInPlace = codeOf(error) === 'EEXIST' && (error as NodeJS.ErrnoException).syscall === 'mkdir'
  const advice = fileAdvice[isFileInPlace ? 'ENOTDIR' : codeOf(error)]
  return advice === undefined ? textOf(error) : `${textOf(error)}; ${advice}`
}

/** An `unavailable` error, whose `details.address` is the address that could not be bound. */
export function listenFailure(address: string, cause: Error): AlthingError {
  const reason = withAdvice(cause, listenAdvice)
  return new AlthingError('unavailable', `cannot listen on ${address}: ${reason}`, {
    cause,
    outcome: 'none',
    details: { address },
  })
}

/** Explains a failed connection. No error means that the peer closed it. `hint` is the advice for unclear causes. */
export function dialReason(error: Error | undefined, hint: string): string {
  if (error === undefined || ['ECONNRESET', 'EPIPE'].includes(codeOf(error)))
    return `the other side closed the connection: ${hint}`
  return tlsReason(error, hint) ?? withAdvice(error, dialAdvice)
}

/** Keeps the code in the text, because people search for it. */
function withAdvice(error: Error, advice: Readonly<Record<string, string>>): string {
  const code = codeOf(error)
  return advice[code] === undefined ? textOf(error) : `${code}: ${advice[code]}`
}

function codeOf(error: unknown): string {
  const code = (error as NodeJS.ErrnoException | undefined)?.code
  return typeof code === 'string' ? code : ''
}

/** Falls back to the code. An error for several addresses of one host name has no message. */
function textOf(error: unknown): string {
  if (!isError(error)) return String(error)
  return error.message === '' ? codeOf(error) || error.name : error.message
}
