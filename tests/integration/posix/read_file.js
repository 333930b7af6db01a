// Reads a key with fs.readFile, eight at a time, until it has changed so often.
// Usage: node read_file.js KEY CHANGES VALUE...
const fs = require("fs");

const [key, changes, ...values] = process.argv.slice(2);
let left = Number(changes);
let last;

function read() {
  fs.readFile(key, "utf8", (error, value) => {
    if (error || !values.includes(value)) {
      console.log(error || `read ${JSON.stringify(value)}`);
      process.exit(1);
    }
    left -= value === last ? 0 : 1;
    last = value;
    if (left > 0) read();
  });
}

for (let i = 0; i < 8; i++) read();
