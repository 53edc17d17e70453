/** Replace this with your login. As it stands, all visitors are one user and share a chat. */
export function currentUser(): Promise<string> {
  return Promise.resolve('guest')
}
