import { isError } from '../core/base/any-realm.ts'
import { AlthingError } from '../core/contracts/errors.ts'
import { tlsReason } from './tls-reasons.ts'

/** What a code of the system means for a folder or a file, and what to do. */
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

/** Why a call on a file or a folder failed: the words of the system, and what to do. */
export function fileReason(error: unknown): string {
  // To make a folder where there is a file fails with another code than to look into it.
  const isFileInPlace = codeOf(error) === 'EEXIST' && (error as NodeJS.ErrnoException).syscall === 'mkdir'
  const advice = fileAdvice[isFileInPlace ? 'ENOTDIR' : codeOf(error)]
  return advice === undefined ? textOf(error) : `${textOf(error)}; ${advice}`
}

/** `unavailable`; `details.address` is the address that cannot be listened on. */
export function listenFailure(address: string, cause: Error): AlthingError {
  const reason = withAdvice(cause, listenAdvice)
  return new AlthingError('unavailable', `cannot listen on ${address}: ${reason}`, {
    cause,
    outcome: 'none',
    details: { address },
  })
}

/** Why there is no connection; without an error the other side has closed it. `hint`: what to look at where nothing says why. */
export function dialReason(error: Error | undefined, hint: string): string {
  if (error === undefined || ['ECONNRESET', 'EPIPE'].includes(codeOf(error)))
    return `the other side closed the connection: ${hint}`
  return tlsReason(error, hint) ?? withAdvice(error, dialAdvice)
}

/** The code stays: it is what people search for. */
function withAdvice(error: Error, advice: Readonly<Record<string, string>>): string {
  const code = codeOf(error)
  return advice[code] === undefined ? textOf(error) : `${code}: ${advice[code]}`
}

function codeOf(error: unknown): string {
  const code = (error as NodeJS.ErrnoException | undefined)?.code
  return typeof code === 'string' ? code : ''
}

/** Of several addresses behind one name each has failed: such an error has no text of its own. */
function textOf(error: unknown): string {
  if (!isError(error)) return String(error)
  return error.message === '' ? codeOf(error) || error.name : error.message
}
