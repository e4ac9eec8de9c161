// This file only keeps the programs out of Tandem's module. ../embedded.py compiles them.
module github.com/tandem-actors/tandem/tools/rivals/embeddedgo

go 1.26.0
