// The wallet of the actors-http benchmark as a Restate virtual object. Usage: node wallet.js PORT
import { createServer } from "node:http2";
import * as restate from "@restatedev/restate-sdk";

// The SDK needs this function of Node.js 22, and Debian has Node.js 20.
Promise.withResolvers ??= () => {
  const out = {};
  out.promise = new Promise((resolve, reject) => Object.assign(out, { resolve, reject }));
  return out;
};

const wallet = restate.object({
  name: "wallet",
  handlers: {
    /** @type {(ctx: restate.ObjectContext, args: {cents: number}) => Promise<{result: number}>} */
    deposit: async (ctx, { cents }) => {
      if (!Number.isInteger(cents) || cents <= 0) {
        throw new restate.TerminalError("the amount must be a positive integer");
      }
      const balance = ((await ctx.get("balance")) ?? 0) + cents;
      ctx.set("balance", balance);
      return { result: balance };
    },
    balance: restate.handlers.object.shared(
      /** @type {(ctx: restate.ObjectSharedContext) => Promise<{result: number}>} */
      async (ctx) => ({ result: (await ctx.get("balance")) ?? 0 }),
    ),
  },
});

// restate.serve would listen on every interface.
createServer(restate.createEndpointHandler({ services: [wallet] })).listen(Number(process.argv[2]), "127.0.0.1");
