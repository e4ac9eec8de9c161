package main

import _ "github.com/tandem-actors/tandem/service"
