// An OpenID provider with the defaults of the specification: email and groups come from its userinfo endpoint, not in the ID token.
// Usage: node provider.mjs REDIRECT_URL. The provider prints its URL, and accepts any user name.
import { createServer } from 'node:http'
import Provider from 'oidc-provider'

const server = createServer().listen(0, '127.0.0.1', () => {
  const url = `http://127.0.0.1:${server.address().port}`
  const provider = new Provider(url, {
    clients: [{ client_id: 'replicante', client_secret: 'secret', redirect_uris: [process.argv[2]] }],
    claims: { openid: ['sub'], email: ['email', 'email_verified'], groups: ['groups'] },
    findAccount: (_, id) => ({ accountId: id, claims: () => ({ sub: id, email: `${id}@example.org`, email_verified: true, groups: ['dba'] }) }),
  })
  server.on('request', provider.callback())
  console.log(`provider at ${url}`)
})
